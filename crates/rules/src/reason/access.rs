//! What is incomplete or refused about who gets in, on a unit that is serving.

use super::table::reasons;

reasons! {
    /// What follows `access:` in a warning.
    pub enum AccessTrouble;

    LockedOut { names: String = "my-app-db-7", first: String = "my-app-db-7", command: String = "juju exec …" }
        Active: "etcd's authentication locks out {names}; to give {first} full access: {command}",
        short: "etcd's authentication locks out {names}" | "etcd's authentication locks out clients",
        help: "etcd authentication was enabled manually or by a restored snapshot. The named clients have no etcd \
            user with a role, so etcd denies their requests. Run the command in the status, or [give the user a \
            narrower role](access.md#your-own-users-and-roles). The `list-clients` action shows the command for each \
            client.";
    Delayed { until: String = "2026-03-14 09:30:00 UTC" }
        Active: "related applications have until {until} to load their new certificates",
        short: "related applications have until {until} to reload"
            | "related applications must load new certificates",
        help: "An application has a new certificate or common name. Its earlier certificate stays valid for \
            `ca_change_delay`. Before that time, restart any clients that read their certificate files only at \
            startup.";
    UsersUnread { why: String }
        Active: "etcd's users cannot be read: {why}",
        short: "etcd's users cannot be read",
        help: "The charm will not change any etcd user or role until it can read them.";
    UsersOff
        Active: "users and roles stay off until no member trusts the server CA for clients",
        short: "users and roles stay off during a CA change",
        help: "No client is restricted to key prefixes yet, because the migration to the client CA is not complete. \
            If the status persists, check the status of the other units.";
    UnknownName { name: String = "alice" }
        Active: "client_prefixes names {name}, but no related application or person has that name",
        short: "client_prefixes names the unknown client {name}" | "client_prefixes names an unknown client",
        next: "correct the option",
        help: "If the name is a typo, the intended client is not restricted by this entry.";
    PasswordClient { name: String = "patroni" }
        Active: "client_prefixes has no effect on {name}, which logs in with a password",
        short: "client_prefixes has no effect on {name}" | "client_prefixes has no effect on a client",
        help: "The client has the permissions of the etcd user that it logs in as. Remove the entry, and [restrict \
            that user's role](access.md#password-logins) instead.";
    NoRole { name: String = "alice" }
        Active: "{name} gets no keys, because the etcd user of that name has no role: etcdctl user delete \
            {name}",
        short: "{name} gets no keys, because its user has no role" | "a client's etcd user has no role",
        help: "Once you delete the user, the charm creates it again itself.";
    NotConfined { name: String = "alice" }
        Active: "{name} is not confined, because the charm does not manage the etcd user of that name: \
            etcdctl user delete {name}",
        short: "{name} is not confined to its prefixes" | "a client is not confined to its prefixes",
        help: "The client has the roles that an operator gave to the etcd user of the same name. Once you delete the \
            user, the charm creates it again itself.";
    NotServed { application: String = "my-app", why: String }
        Active: "{application} is not served: {why}",
        short: "{application} is not served" | "an application is not served",
        help: "The charm has refused a [request on `etcd-client`](endpoints.md#etcd-client), or cannot \
            fulfill it. Correct the request in that application, or allow its prefix in `client_prefixes`.";
    NotSigned { unit: String = "etcd/1" }
        Active: "the certificate request of {unit} is not signed: it includes names that do not belong to \
            that unit",
        short: "the certificate request of {unit} is not signed"
            | "the certificate request of a unit is not signed",
        help: "The internal CA signs a unit's certificate only for that unit's own names and addresses. Check that \
            unit's status and its addresses in Juju.";
    Failed { why: String }
        Active: "{why}",
        short: "a change of client access has failed",
        help: "";
}
