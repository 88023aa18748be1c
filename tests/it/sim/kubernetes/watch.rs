//! A watch through the API server, which never reconnects.

use std::process::Child;

use serde_json::Value;

use super::judge::{Keys, OBJECTS, Write};
use super::{CURL, DATA, Kubernetes, SERVER, UNIT};
use crate::sim::wait_until;

/// A watch of the writer's ConfigMaps. Its first events are the ConfigMaps that already exist.
pub struct Watch<'a> {
    kubernetes: &'a Kubernetes<'a>,
    child: Child,
}

impl Kubernetes<'_> {
    /// Returns once the watch has had an event.
    pub fn watch(&self) -> Watch<'_> {
        let url = format!("{SERVER}/api/v1/namespaces/default/configmaps?watch=true");
        // The API server refuses watches until its cache is ready.
        wait_until("a ready API server", || self.shell(&format!("{CURL} {SERVER}/readyz")).trim() == "ok");
        self.shell("touch events");
        let line = format!("cd {DATA}/kubernetes && exec {CURL} --no-buffer '{url}' >> events");
        let watch = Watch { kubernetes: self, child: self.model.start(&["ssh", UNIT, &line]) };
        wait_until("the first event", || !watch.added().is_empty());
        watch
    }
}

impl Watch<'_> {
    /// Fails the test unless the watch is still open, and has reported every acknowledged ConfigMap.
    pub fn assert_undisturbed(&mut self) {
        let mut objects = self.kubernetes.wait_for_writes(0);
        objects.retain(Write::is_object);
        let last = objects.last().unwrap();
        wait_until("the event of the last write", || {
            let has_arrived = last.is_in(&self.added());
            assert_eq!(self.child.try_wait().unwrap(), None, "the watch has ended");
            has_arrived
        });
        let added = self.added();
        objects.retain(|write| !write.is_in(&added));
        assert!(objects.is_empty(), "the watch has missed {objects:?}");
    }

    /// The keys and revisions of the events so far. Fails the test on any other kind of event, such as an error.
    fn added(&self) -> Keys {
        let text = self.kubernetes.shell("cat events");
        let mut added = Keys::new();
        for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            let event: Value = serde_json::from_str(line).unwrap();
            assert_eq!(event["type"], "ADDED", "{event}");
            let field = |name: &str| event["object"]["metadata"][name].as_str().unwrap();
            let key = format!("{OBJECTS}{}", field("name"));
            added.insert(key, field("resourceVersion").parse().unwrap());
        }
        added
    }
}

impl Drop for Watch<'_> {
    /// The program itself ends with its machine.
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
