//! The rule that nobody keeps a right through something that they made while they had it.
//!
//! A *grant* is such a thing, for example a login token or an invitation link. After each step that can change a right, the test
//! tries all grants of the life, and compares the outcome with [`Model::works`].

use super::*;

/// The kinds of step after which the grants are tried.
const CHANGES_RIGHTS: [&str; 11] = [
    "equip", "delegate", "password", "revoke", "promote", "inviting", "disable", "remove", "reuse",
    "restart", "restore",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thing {
    Password,
    /// A FAST token (XEP-0484).
    LoginToken,
    DevicePassword,
    /// A login to the account page.
    PageLogin,
    /// A link with which the person can set a new password.
    ResetLink,
    Invitation,
    ConsoleLogin,
    /// A token that an administrator has created in the console. The remaining things are made with it.
    ApiToken,
    ChildToken,
    TokenInvitation,
    TokenConsoleLogin,
    Hook,
}

impl Thing {
    /// Whether a new password ends it.
    pub fn is_login(self) -> bool {
        self != Thing::Invitation && !self.depends_on_token()
    }

    pub fn depends_on_token(self) -> bool {
        use Thing::{ApiToken, ChildToken, Hook, TokenConsoleLogin, TokenInvitation};
        matches!(
            self,
            ApiToken | ChildToken | TokenInvitation | TokenConsoleLogin | Hook
        )
    }

    /// Whether a restart may end it.
    pub fn is_session(self) -> bool {
        use Thing::{ConsoleLogin, PageLogin, TokenConsoleLogin};
        matches!(self, PageLogin | ConsoleLogin | TokenConsoleLogin)
    }
}

pub struct Grant {
    pub thing: Thing,
    pub maker: Person,
    /// The password, token, cookie or name by which it is used.
    pub secret: String,
    pub made: ValueId,
    /// Whether it still exists. If so, it can be paused all the same.
    pub lasts: Verdict,
}

impl Model {
    pub fn may_invite(&self, person: Person) -> bool {
        self.is_admin[person] || !self.only_admins_invite[HOST[person] as usize]
    }

    /// A grant works only while its maker could make it again.
    fn works(&self, grant: &Grant) -> Verdict {
        let has_right = match grant.thing {
            Thing::Invitation => self.may_invite(grant.maker),
            Thing::ConsoleLogin => self.is_admin[grant.maker],
            thing => self.is_admin[grant.maker] || !thing.depends_on_token(),
        };
        grant.lasts & self.is_enabled(grant.maker) & has_right
    }

    /// Whether a person has made this thing, and it may still exist.
    pub fn holds(&self, person: Person, thing: Thing) -> bool {
        let mut own = self.grants.iter().filter(|grant| grant.maker == person);
        own.any(|grant| grant.thing == thing && grant.lasts != MustNot)
    }

    /// Lowers `lasts` to `verdict` for some of a person's grants.
    pub fn end_grants(&mut self, person: Person, verdict: Verdict, ends: impl Fn(Thing) -> bool) {
        for grant in &mut self.grants {
            if grant.maker == person && ends(grant.thing) {
                grant.lasts = grant.lasts & verdict;
            }
        }
    }

    /// A lost right pauses a grant, which must work again when the right returns. Only short-lived ones may end instead.
    pub fn settle_grants(&mut self) {
        for index in 0..self.grants.len() {
            let grant = &self.grants[index];
            let is_short_lived = grant.thing.is_session()
                || matches!(grant.thing, Thing::LoginToken | Thing::ResetLink);
            if is_short_lived && self.works(grant) == MustNot {
                self.grants[index].lasts = grant.lasts & May;
            }
        }
    }
}

impl Life<'_> {
    /// Tries all grants, if the current step can have changed a right.
    pub async fn check_grants(&self) -> Result<()> {
        if !CHANGES_RIGHTS.contains(&self.step.kind.name) {
            return Ok(());
        }
        // Shrinking needs the same failure each time, so the first grant's is reported instead of the fastest one's.
        let outcomes = join_all(self.model.grants.iter().map(|one| self.check_grant(one))).await;
        outcomes.into_iter().collect()
    }

    /// A change can take a moment to reach all members of a cluster, so the grant is tried until it behaves as it must.
    async fn check_grant(&self, grant: &Grant) -> Result<()> {
        let name = format!("{:?}", grant.thing);
        if self.site.unchecked_routes.contains(&name) {
            return Ok(());
        }
        let verdict = self.model.works(grant);
        self.site.tally.lock().count_verdict(&name, verdict);

        let wait = Wait::new(self.timeout);
        while verdict != May && self.try_grant(grant).await? != (verdict == Must) {
            let fault = match verdict {
                Must => "does not work",
                _ => "outlasts its right",
            };
            let details = format!("{} made it in step {}", NAME[grant.maker], grant.made);
            let error = Violation::error(format!("a grant of the kind {name} {fault}"), &details);
            ensure!(wait.retry().await, error);
        }
        Ok(())
    }

    /// Uses a grant in a way that changes nothing, and returns whether it has worked.
    async fn try_grant(&self, grant: &Grant) -> Result<bool> {
        let site = self.site;
        let server = &site.members[0];
        let secret = grant.secret.as_str();
        let jid = self.names.jid(grant.maker);
        let host = HOST[grant.maker].domain();
        match grant.thing {
            Thing::Password | Thing::DevicePassword => site.accepts_password(&jid, secret).await,
            Thing::LoginToken => site.accepts_login_token(&jid, secret).await,
            Thing::PageLogin => {
                let page = site.account_page(&format!("ticket={secret}")).await?;
                Ok(ticket_in(&page).is_ok())
            }
            Thing::ResetLink | Thing::Invitation | Thing::TokenInvitation => {
                let page = site.web("GET", &format!("/invite/{secret}"), "").await?;
                has_worked(&page, &[404])
            }
            Thing::ConsoleLogin | Thing::TokenConsoleLogin => {
                let headers = [("cookie", secret)];
                let page = server.http("GET", "/console/accounts", &headers, "");
                has_worked(&page.await?, &[303, 403])
            }
            Thing::ApiToken | Thing::ChildToken => {
                let query = format!("user-list?host={host}&limit=1");
                has_worked(&server.api(secret, &query, Value::Null).await?, &[401])
            }
            Thing::Hook => {
                let query = format!("hook-list?host={host}");
                let list = site.api(Host::A, &query, Value::Null).await?.json();
                let mut hooks = list["result"].as_array().context("no hooks")?.iter();
                Ok(hooks.any(|hook| hook["name"] == secret && hook["paused"].is_null()))
            }
        }
    }
}

/// Any other status than success or a refusal is an error, so that a wrong request cannot pass for a lost right.
fn has_worked(answer: &Answer, refusals: &[u16]) -> Result<bool> {
    let has_worked = answer.status == 200;
    ensure!(
        has_worked || refusals.contains(&answer.status),
        "{answer:?}"
    );
    Ok(has_worked)
}
