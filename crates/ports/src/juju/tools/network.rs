//! `network-get` and `unit-get`. An error means that the binding has no address yet, or that the relation no
//! longer exists.
//! <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/network-get/>

use super::{ToolError, Tools, unreadable};
use crate::juju::names::RelationId;
use crate::juju::network::{Network, NetworkReply};
use crate::juju::parse;

impl Tools {
    /// The address or name at which `juju expose` lets clients in; `None` while the machine has none.
    /// <https://documentation.ubuntu.com/juju/3.6/reference/hook-command/list-of-hook-commands/unit-get/>
    pub async fn public_address(&self) -> Result<Option<String>, ToolError> {
        match self.ask("unit-get", ["public-address"], parse::typed::<Option<String>>).await {
            Ok(address) => Ok(address.filter(|address| !address.is_empty())),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The addresses of an endpoint's binding, or for one relation, since others may reach this unit
    /// elsewhere across models. Without a relation, Juju answers for the hook's own if it has one.
    pub async fn network(&self, endpoint: &str, relation: Option<&RelationId>) -> Result<Network, ToolError> {
        let relation = relation.map(ToString::to_string);
        let which = relation.iter().flat_map(|id| ["-r", id.as_str()]);
        let args = which.chain([endpoint]).collect::<Vec<_>>();
        let answer: Option<NetworkReply> = self.ask("network-get", args, parse::typed).await?;
        Ok(answer.unwrap_or_default().into())
    }

    /// The addresses of an endpoint's binding in a relation's hook: as remembered, or else as Juju reports them
    /// for a peer relation, which never leads to another model.
    pub async fn binding(&self, endpoint: &str, peers: &RelationId) -> Result<Network, ToolError> {
        let asked = ["-r", &peers.to_string(), endpoint];
        let answer = self.answer_as("network-get", &[endpoint], &asked).await?;
        let answer: Option<NetworkReply> =
            parse::typed(answer).map_err(|detail| unreadable("network-get", detail))?;
        Ok(answer.unwrap_or_default().into())
    }
}
