//! Finds out which members are lost, so that one observation waits for each of them only once.
//!
//! A member is lost if none of its ports accepts or refuses a connection within [`PORT_TIMEOUT`]. Any other member gets
//! the full time for every request. A roll call belongs to one observation: never use it after a step, a sleep or a
//! lock, because a machine may have started meanwhile.
//!
//! Invariant: the next observation asks a lost member again.

use std::future::pending;
use std::sync::{Arc, OnceLock};

use etcd_charm_ports::etcd::{self, Member, PORT_TIMEOUT, PROMPT_RESPONSE, Presence};
use etcd_charm_rules::world::contact::{Contact, Target};
use etcd_charm_rules::world::quorum::quorum;
use etcd_charm_rules::world::{Etcd, Health, Host, Membership};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::contacts::{Shown, contact};

/// The attempts at the other members' ports during one observation. Until they have begun, no member is lost.
#[derive(Debug, Clone, Default)]
pub struct RollCall(Arc<OnceLock<Vec<Attempt>>>);

#[derive(Debug)]
struct Attempt {
    target: Target,
    /// This gets the contact if the member is lost, and is closed without one otherwise.
    lost: watch::Receiver<Option<Contact>>,
}

impl Attempt {
    /// The attempt is a task of its own, so that it continues while the observation reads something else.
    fn start(target: Target, shown: Arc<Shown>) -> Attempt {
        let (sender, lost) = watch::channel(None);
        let (tried, deadline) = (target.clone(), Instant::now() + PORT_TIMEOUT);
        tokio::spawn(async move {
            let contact = contact(tried, &shown).await;
            if contact.is_lost() {
                // A connection can also fail at once, which must not shorten the time that a request gets.
                sleep_until(deadline).await;
                sender.send_replace(Some(contact));
            }
        });
        Attempt { target, lost }
    }

    async fn outcome(&self) -> Option<Contact> {
        self.lost.clone().wait_for(Option::is_some).await.ok()?.clone()
    }
}

impl RollCall {
    /// Makes the `requests`. If they are slow, it tries the ports of the `targets` meanwhile, so a healthy cluster gets no
    /// further connections.
    pub(super) async fn during<T>(
        &self,
        requests: impl Future<Output = T>,
        targets: impl Future<Output = Vec<Target>>,
        host: &Host,
    ) -> T {
        let begin = async {
            sleep(PROMPT_RESPONSE).await;
            self.begin(targets.await, Shown::of(host));
            pending().await
        };
        first_of(requests, begin).await
    }

    fn begin(&self, targets: Vec<Target>, shown: Shown) {
        let shown = Arc::new(shown);
        self.0.get_or_init(|| targets.into_iter().map(|one| Attempt::start(one, shown.clone())).collect());
    }

    fn attempt_at(&self, client_url: &str) -> Option<&Attempt> {
        self.0.get()?.iter().find(|attempt| attempt.target.client == client_url)
    }

    /// Whether the member with this client URL is lost. This waits for the attempt at its ports to end.
    async fn is_lost(&self, client_url: &str) -> bool {
        match self.attempt_at(client_url) {
            Some(attempt) => attempt.outcome().await.is_some(),
            None => false,
        }
    }

    /// Returns once the member with this client URL is lost, and never if it is not.
    pub(super) async fn until_lost(&self, client_url: String) {
        if !self.is_lost(&client_url).await {
            pending().await
        }
    }

    /// The result of a request to a member, or `None` once that member is lost.
    pub(super) async fn unless_lost<T>(
        &self,
        client_url: &str,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let lost = async {
            self.until_lost(client_url.to_owned()).await;
            None
        };
        first_of(async { Some(request.await) }, lost).await
    }

    /// The result of a request that needs a quorum, or `None` once too many of these members are lost for one.
    pub(super) async fn unless_quorum_is_lost<T>(
        &self,
        members: &[Member],
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let lost = async {
            let voters = voters(members);
            let urls = voters.iter().filter_map(|voter| voter.client_urls.first());
            let mut losses = FuturesUnordered::from_iter(urls.map(|url| self.until_lost(url.clone())));
            let mut left = voters.len();
            while losses.next().await.is_some() {
                left -= 1;
                if left < quorum(voters.len()) {
                    return None;
                }
            }
            pending().await
        };
        first_of(async { Some(request.await) }, lost).await
    }

    /// What the target's ports answer now, unless it is lost.
    pub(super) async fn contact(&self, target: Target, shown: &Shown) -> Contact {
        let attempt = self.attempt_at(&target.client).filter(|attempt| attempt.target == target);
        let lost = async {
            if let Some(attempt) = attempt
                && let Some(contact) = attempt.outcome().await
            {
                return contact;
            }
            pending().await
        };
        first_of(contact(target, shown), lost).await
    }

    /// Whether lost members explain all that is wrong with the members: too many are lost for a quorum, or there is a
    /// quorum and every other member is a healthy voter.
    pub async fn explains(&self, etcd: &Etcd) -> bool {
        let is_lost = async |member: &Member| match member.client_urls.first() {
            Some(url) => self.is_lost(url).await,
            None => false,
        };
        let Membership::Confirmed(members) = &etcd.membership else {
            let voters = voters(etcd.membership.last_known());
            let left = join_all(voters.iter().copied().map(is_lost)).await.into_iter().filter(|lost| !lost);
            return !voters.is_empty() && left.count() < quorum(voters.len());
        };
        let is_well =
            |member: &&Member| !member.learner && etcd.health.get(&member.id) == Some(&Health::Healthy);
        let troubled = members.iter().filter(|member| !is_well(member));
        !join_all(troubled.map(is_lost)).await.contains(&false)
    }

    /// Whether a majority of the voters accepts connections, so that an election can succeed. That is assumed if the
    /// voters are not known.
    pub async fn may_elect(&self, etcd: &Etcd) -> bool {
        let own = etcd.own_server.status().map(|status| status.member);
        let accepts = async |voter: &&Member| {
            if Some(voter.id) == own {
                return true;
            }
            let Some(url) = voter.client_urls.first() else { return false };
            self.unless_lost(url, etcd::presence(voter)).await == Some(Presence::Accepting)
        };
        let voters = voters(etcd.membership.last_known());
        let accepting = join_all(voters.iter().map(accepts)).await.into_iter().filter(|accepts| *accepts);
        voters.is_empty() || accepting.count() >= quorum(voters.len())
    }
}

fn voters(members: &[Member]) -> Vec<&Member> {
    members.iter().filter(|member| !member.learner).collect()
}

/// The output of whichever future ends first. If both are ready, that of the `preferred` one.
async fn first_of<T>(preferred: impl Future<Output = T>, other: impl Future<Output = T>) -> T {
    // Without optimization, every caller would keep several copies of these large futures on its stack.
    let (preferred, other) = (Box::pin(preferred), Box::pin(other));
    tokio::select! {
        biased;
        output = preferred => output,
        output = other => output,
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::{settled, three};
    use tokio::net::TcpListener;

    use super::*;

    /// A connection to a URL without a port fails as one to a machine that is off does, and sends no packet.
    fn lost(number: usize) -> String {
        format!("https://lost-{number}")
    }

    async fn listening() -> (TcpListener, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        (listener, url)
    }

    /// Three voters with these client and peer URLs, and a roll call of the second and third.
    fn begun(urls: [[&String; 2]; 2]) -> (Vec<Member>, RollCall) {
        let mut members = three();
        for (member, [client, peer]) in members[1..].iter_mut().zip(urls) {
            (member.client_urls, member.peer_urls) = (vec![client.clone()], vec![peer.clone()]);
        }
        let roll_call = RollCall::default();
        roll_call.begin(members[1..].iter().filter_map(Target::of).collect(), Shown::default());
        (members, roll_call)
    }

    fn without_quorum(members: &[Member]) -> Etcd {
        let membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: members.to_vec() };
        Etcd { membership, ..settled(0, members).etcd }
    }

    async fn slow_request() {
        sleep(PORT_TIMEOUT + PROMPT_RESPONSE).await;
    }

    #[tokio::test]
    async fn a_member_that_accepts_a_connection_on_any_port_gets_the_full_time() {
        let ((_listener, open), first, second) = (listening().await, lost(1), lost(2));
        let (members, roll_call) = begun([[&first, &open], [&second, &second]]);
        let outcomes = tokio::join!(
            roll_call.unless_lost(&first, slow_request()),
            roll_call.unless_quorum_is_lost(&members, slow_request()),
            roll_call.unless_lost(&second, pending::<()>()),
        );
        assert_eq!(outcomes, (Some(()), Some(()), None));
        let mut etcd = settled(0, &members).etcd;
        assert!(roll_call.may_elect(&etcd).await);
        for (member, is_explained) in [(&members[2], true), (&members[1], false)] {
            etcd.health.insert(member.id, Health::Unhealthy("unreachable".into()));
            assert_eq!(roll_call.explains(&etcd).await, is_explained);
        }
        assert!(!roll_call.explains(&without_quorum(&members)).await);
    }

    #[tokio::test]
    async fn a_connection_that_fails_at_once_shortens_no_request() {
        let (first, second) = (lost(1), lost(2));
        let started = Instant::now();
        let (members, roll_call) = begun([[&first, &first], [&second, &second]]);
        assert_eq!(roll_call.unless_quorum_is_lost(&members, pending::<()>()).await, None);
        assert!(started.elapsed() >= PORT_TIMEOUT);
        assert!(roll_call.explains(&without_quorum(&members)).await);
        assert!(!roll_call.may_elect(&settled(0, &members).etcd).await);
    }

    #[tokio::test]
    async fn a_stopped_server_is_not_lost_but_cannot_vote() {
        let closed = "https://127.0.0.1:1".to_owned();
        let (members, roll_call) = begun([[&closed, &closed]; 2]);
        assert!(!roll_call.is_lost(&closed).await);
        assert!(!roll_call.may_elect(&settled(0, &members).etcd).await);
    }
}
