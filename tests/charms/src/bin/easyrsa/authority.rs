//! One authority and what it has issued. All of it is kept on disk, so a hook that runs again gives the same
//! answers.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use test_charms::{read, tell, write_private};

use crate::request::{Pair, Request};
use crate::{builtin, easy_rsa};

const FILE: &str = "/var/lib/easyrsa/issued.json";

/// What creates the keys and certificates.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Signer {
    #[default]
    EasyRsa,
    Builtin,
}

/// What a leader hands over to the next one.
#[derive(Serialize, Deserialize)]
pub struct Root {
    pub name: String,
    pub pair: Pair,
    signer: Signer,
}

#[derive(Serialize, Deserialize)]
pub struct Authority {
    pub root: Root,
    issued: BTreeMap<String, (Request, Pair)>,
}

impl Authority {
    pub fn read() -> Result<Option<Authority>> {
        Ok(read(FILE.as_ref())?.map(|text| serde_json::from_str(&text)).transpose()?)
    }

    pub fn create(name: &str, signer: Signer) -> Result<Authority> {
        let pair = match signer {
            Signer::EasyRsa => easy_rsa::create(name)?,
            Signer::Builtin => builtin::create(name)?,
        };
        Authority::begin(Root { name: name.to_owned(), pair, signer })
    }

    pub fn take_over(root: Root) -> Result<Authority> {
        if root.signer == Signer::EasyRsa {
            easy_rsa::take_over(&root.name, &root.pair)?;
        }
        Authority::begin(root)
    }

    fn begin(root: Root) -> Result<Authority> {
        let authority = Authority { root, issued: BTreeMap::new() };
        authority.save(&format!("signing as {:?}", authority.root.name))?;
        Ok(authority)
    }

    /// The pair with this id; a new one if its request has changed.
    pub fn issue(&mut self, id: &str, request: Request) -> Result<Pair> {
        if let Some((_, pair)) = self.issued.get(id).filter(|(known, _)| *known == request) {
            return Ok(pair.clone());
        }
        let pair = match self.root.signer {
            Signer::EasyRsa => easy_rsa::issue(&id.replace('/', "_"), &request)?,
            Signer::Builtin => builtin::issue(&self.root.pair, &request)?,
        };
        let news = format!("certificate {id} issued for {} {:?}", request.common_name, request.names);
        self.issued.insert(id.to_owned(), (request, pair.clone()));
        self.save(&news)?;
        Ok(pair)
    }

    fn save(&self, news: &str) -> Result<()> {
        write_private(FILE.as_ref(), &serde_json::to_string(self)?)?;
        tell("juju-log", &["--", news])
    }
}
