//! Operations that show the current alerts, and the limits that are closest to being reached. Neither needs the database.

use super::{Context, Declaration, Entry, Operation};
use crate::monitoring::alerts;
use crate::monitoring::alerts::{Alert, LimitUse, Report};
use crate::protocol::Failure;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<AlertList>(), Entry::of::<LimitList>()];

/// The number of limits that are listed by default.
const LIMITS_LISTED: u32 = 20;

inputs! {
    /// Lists the alerts that have begun and not ended, from all members, the most urgent first.
    pub struct AlertList {}

    /// Lists the limits of all members by the share that is in use, the fullest first.
    pub struct LimitList {
        /// The maximum number of limits to list; by default, 20. Each member reports its 100 fullest.
        pub limit: Option<u32>,
    }
}

impl Operation for AlertList {
    type Output = Vec<Alert>;
    const DECLARATION: Declaration = Declaration::reads("metrics", "alert-list");

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let reports = reports(context).await?.into_iter();
        let mut alerts: Vec<_> = reports.flat_map(|report| report.alerts).collect();
        alerts.sort_by_key(|alert| (alert.severity, alert.since.clone()));
        Ok(alerts)
    }
}

impl Operation for LimitList {
    type Output = Vec<LimitUse>;
    const DECLARATION: Declaration = Declaration::reads("metrics", "limit-list");
    audit!(limit);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let reports = reports(context).await?.into_iter();
        let mut limits: Vec<_> = reports.flat_map(|report| report.limits).collect();
        limits.sort_by(|a, b| b.percent.total_cmp(&a.percent));
        limits.truncate(self.limit.unwrap_or(LIMITS_LISTED) as usize);
        Ok(limits)
    }
}

/// The latest report of each member. The caller is told which members did not answer.
async fn reports(context: &Context) -> Result<Vec<Report>, Failure> {
    let live = context.live()?;
    let mut reports = vec![live.alerts.report()];
    reports.extend(
        context
            .answers(alerts::ask_others(&live.accounts.sessions.peers).await)
            .await,
    );
    Ok(reports)
}
