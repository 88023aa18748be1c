//! One authority and what it has issued. All of it is kept on disk, so a hook that runs again gives the same
//! answers.
//!
//! Like the easyrsa charm, it never looks at a certificate's age. It keeps one pair for each common name,
//! whoever has requested it, and signs again only for a server whose names have changed.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use test_charms::{read, tell, write_private};

use crate::request::{Life, Pair, Request, Role};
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
    /// The client pair that everybody gets, once it is needed.
    #[serde(default)]
    client: Option<Pair>,
}

#[derive(Serialize, Deserialize)]
pub struct Authority {
    pub root: Root,
    /// The alternative names and the pair, by common name.
    issued: BTreeMap<String, (Vec<String>, Pair)>,
    /// The same by who has asked and common name, whatever the role.
    answered: BTreeMap<String, (Vec<String>, Pair)>,
    #[serde(skip)]
    pub life: Life,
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
        Authority::begin(Root { name: name.to_owned(), pair, signer, client: None })
    }

    pub fn take_over(root: Root) -> Result<Authority> {
        if root.signer == Signer::EasyRsa {
            easy_rsa::take_over(&root.name, &root.pair)?;
        }
        Authority::begin(root)
    }

    fn begin(root: Root) -> Result<Authority> {
        let authority =
            Authority { root, issued: BTreeMap::new(), answered: BTreeMap::new(), life: Life::default() };
        authority.save(&format!("signing as {:?}", authority.root.name))?;
        Ok(authority)
    }

    /// The client pair that everybody gets.
    pub fn shared_client(&mut self) -> Result<Pair> {
        if let Some(pair) = &self.root.client {
            return Ok(pair.clone());
        }
        let pair = self.issue(&Request::client("client"))?;
        self.root.client = Some(pair.clone());
        self.save("the shared client pair exists")?;
        Ok(pair)
    }

    /// The answer for this unit of this relation; the same until it requests other names.
    pub fn answer(&mut self, who: &str, request: &Request) -> Result<Pair> {
        let id = format!("{who}.{}", request.common_name);
        if let Some((_, pair)) = self.answered.get(&id).filter(|(names, _)| *names == request.names) {
            return Ok(pair.clone());
        }
        let pair = self.issue(request)?;
        let news = format!("certificate {id} issued for {} {:?}", request.common_name, request.names);
        self.answered.insert(id, (request.names.clone(), pair.clone()));
        self.save(&news)?;
        Ok(pair)
    }

    fn issue(&mut self, request: &Request) -> Result<Pair> {
        let before = self.issued.get(&request.common_name);
        if let Some((_, pair)) =
            before.filter(|(names, _)| request.role == Role::Client || *names == request.names)
        {
            return Ok(pair.clone());
        }
        let life = if before.is_some() { Life { first_age_s: 0, ..self.life } } else { self.life };
        let pair = match self.root.signer {
            Signer::EasyRsa => easy_rsa::issue(&request.common_name.replace('/', "_"), request)?,
            Signer::Builtin => builtin::issue(&self.root.pair, request, life)?,
        };
        self.issued.insert(request.common_name.clone(), (request.names.clone(), pair.clone()));
        Ok(pair)
    }

    fn save(&self, news: &str) -> Result<()> {
        write_private(FILE.as_ref(), &serde_json::to_string(self)?)?;
        tell("juju-log", &["--", news])
    }
}
