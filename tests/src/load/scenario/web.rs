//! What browsers pay for: the chat of [`chat`](super::chat) over TCP with TLS, over a WebSocket and over BOSH.

use anyhow::Result;

use super::chat::{Pace, one};
use super::{Run, failed};
use crate::load::report::Row;
use crate::load::server::Plan;
use crate::load::transport::Way;

/// Measures each chosen server over each transport.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let rates = run.options.rate.iter().map(|rate| Pace::Rate(*rate));
    let paces: Vec<Pace> = std::iter::once(Pace::Closed(run.options.window))
        .chain(rates)
        .collect();
    let plan = Plan::accounts(2 * run.options.pairs);
    for pace in paces {
        for way in [Way::DirectTls, Way::WebSocket, Way::Bosh] {
            for kind in run.options.kinds() {
                let scenario = format!("chat over {}, {}", way.name(), pace.name());
                let row = Row::new(&scenario, kind.name());
                match one(run, kind, way, &plan, pace, row).await {
                    Ok(row) => run.report.add(row),
                    Err(error) => failed(&scenario, kind.name(), &error),
                }
            }
        }
    }
    Ok(())
}
