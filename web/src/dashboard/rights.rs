//! What the user may do, from which pages derive their controls. The node enforces the same rules. Pure.

use quorate_api::WhoamiResponse;

/// The role of a token. Each includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    /// Reads data and inspects the cluster.
    Read,
    /// Also writes data.
    Write,
    /// Also changes the membership and the layout.
    Admin,
}

impl Role {
    /// Returns its name in the tokens file.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }
}

/// The user's permissions on the serving node. The default is read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rights {
    /// The token's name.
    pub(crate) name: Option<String>,
    /// The token's role; `None` if the node requires no token.
    pub(crate) role: Option<Role>,
    /// The key prefixes to which the token is limited; empty for all keys.
    pub(crate) prefixes: Vec<String>,
    /// True if the node lets this page write without the admin role.
    pub(crate) dashboard_write: bool,
    /// True if the page was loaded from an address that the node does not know, such as a proxy's. It can only read.
    pub(crate) is_origin_rejected: bool,
}

impl Rights {
    /// Returns the rights that a node reported. An unknown role counts as `read`.
    #[must_use]
    pub(crate) fn of(whoami: &WhoamiResponse) -> Self {
        let role = |name: &str| [Role::Write, Role::Admin].into_iter().find(|role| role.name() == name);
        Self {
            name: whoami.name.clone(),
            role: whoami.role.as_deref().map(|name| role(name).unwrap_or(Role::Read)),
            prefixes: whoami.prefixes.clone().unwrap_or_default(),
            dashboard_write: whoami.dashboard_write,
            is_origin_rejected: !whoami.origin_allowed,
        }
    }

    /// Returns true if the node accepts requests from this page that need the role.
    #[must_use]
    pub(crate) fn permits(&self, needed: Role) -> bool {
        let page_may_write = !self.is_origin_rejected && (self.dashboard_write || self.role == Some(Role::Admin));
        let page_may = needed == Role::Read || page_may_write;
        page_may && self.role.is_none_or(|role| role >= needed)
    }

    /// Returns true if keys can be written.
    #[must_use]
    pub(crate) fn can_write(&self) -> bool {
        self.permits(Role::Write)
    }

    /// Returns true if the membership and the layout can be changed.
    #[must_use]
    pub(crate) fn can_admin(&self) -> bool {
        self.permits(Role::Admin)
    }

    /// Returns true if the token is limited to prefixes, and so cannot inspect the cluster.
    #[must_use]
    pub(crate) const fn is_limited(&self) -> bool {
        !self.prefixes.is_empty()
    }

    /// Returns true if the token covers a key, or all keys with this prefix.
    #[must_use]
    pub(crate) fn allows(&self, key: &str) -> bool {
        !self.is_limited() || self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writing_needs_both_the_role_and_the_permission_for_pages() {
        for (role, dashboard_write, expected) in [
            (None, false, (false, false)),
            (None, true, (true, true)),
            (Some("read"), true, (false, false)),
            (Some("write"), false, (false, false)),
            (Some("write"), true, (true, false)),
            (Some("admin"), false, (true, true)),
            (Some("auditor"), true, (false, false)),
        ] {
            let whoami = WhoamiResponse {
                role: role.map(Into::into),
                dashboard_write,
                origin_allowed: true,
                ..WhoamiResponse::default()
            };
            let rights = Rights::of(&whoami);
            assert_eq!((rights.can_write(), rights.can_admin()), expected, "{role:?} {dashboard_write}");
            assert!(!Rights { is_origin_rejected: true, ..rights }.can_write());
        }
    }

    #[test]
    fn a_limited_token_allows_only_its_prefixes() {
        let rights = Rights { prefixes: vec!["shop:".into(), "cart:".into()], ..Rights::default() };
        assert_eq!(["cart:1", "shop:", "shop", ""].map(|key| rights.allows(key)), [true, true, false, false]);
        assert!(Rights::default().allows(""));
    }
}
