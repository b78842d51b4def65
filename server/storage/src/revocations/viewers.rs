//! Revocations of who sees a shared group.
//!
//! A group is named by its permanent id, so that a rename changes nothing. One from an earlier version has its name as its id.

use super::{Access, Plan, Revoked, digest_of, record};
use crate::Error;
use crate::sql::{Dialect, Sql, Statement, statement};

/// The name of the viewer that stands for all accounts of the host.
const EVERYBODY: &str = "";

/// A shared group, as a subject names it.
#[derive(Clone, Copy)]
pub(super) struct Shown<'a> {
    pub host: &'a str,
    pub id: &'a str,
}

/// A row of `group_viewer`.
struct Viewer {
    group: String,
    name: String,
    digest: i64,
}

/// The statement that precedes a change of a group's viewers. The first viewer only renews an existing record.
pub(crate) fn record_viewers(dialect: Dialect, host: &str, name: &str) -> Statement {
    let subjects = "SELECT subject FROM (SELECT 'viewers ' || host || ' ' || coalesce(permanent_id, name) AS subject
                    FROM shared_group WHERE host = $1 AND name = $2) g
                    WHERE EXISTS (SELECT 1 FROM group_viewer WHERE host = $1 AND name = $2)
                    OR EXISTS (SELECT 1 FROM revocation r WHERE r.subject = g.subject)";
    statement!(record(dialect, subjects), host, name)
}

impl Shown<'_> {
    /// `None` if the group does not exist.
    async fn viewers<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<Vec<Viewer>>, Error> {
        let text = "SELECT g.name, v.viewer, coalesce(o.permanent_id, v.viewer) FROM shared_group g
                    LEFT JOIN group_viewer v ON v.host = g.host AND v.name = g.name
                    LEFT JOIN shared_group o ON o.host = g.host AND o.name = v.viewer
                    WHERE g.host = $1 AND coalesce(g.permanent_id, g.name) = $2";
        let rows = sql.select(statement!(text, self.host, self.id)).await?;
        let found = rows.all(|row| {
            let group: String = row.get(0)?;
            let (name, id): (Option<String>, Option<String>) = (row.get(1)?, row.get(2)?);
            Ok(name.zip(id).map(|(name, id)| Viewer {
                group,
                name,
                digest: digest_of(id),
            }))
        })?;
        Ok((!found.is_empty()).then(|| found.into_iter().flatten().collect()))
    }

    /// `None` for a removed group, whose members have their own revocations.
    pub(super) async fn read<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<Access>, Error> {
        Ok(self.viewers(sql).await?.map(|viewers| {
            let mut digests = Vec::from_iter(viewers.iter().map(|viewer| viewer.digest));
            digests.sort_unstable();
            Access::Only(digests)
        }))
    }

    /// Plans to hide the group from the viewers that are not among `kept`.
    pub(super) async fn reduce<S: Sql + ?Sized>(
        self,
        sql: &S,
        kept: &[i64],
        plan: &mut Plan,
    ) -> Result<(), Error> {
        if kept.contains(&digest_of(EVERYBODY)) {
            return Ok(());
        }
        for viewer in self.viewers(sql).await?.unwrap_or_default() {
            if !kept.contains(&viewer.digest) {
                let text = "DELETE FROM group_viewer WHERE host = $1 AND name = $2 AND viewer = $3";
                plan.add(statement!(text, self.host, viewer.group, viewer.name));
                let group = format!("{}@{}", viewer.group, self.host);
                plan.revoked.push(Revoked::Viewers(group));
            }
        }
        Ok(())
    }
}
