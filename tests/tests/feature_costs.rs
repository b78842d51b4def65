//! Every step of `load features` works. The sizes are too small for a measurement.

use anyhow::{Context, Result};
use eider_tests::load::scenario::features::{SUBJECTS, Service};
use eider_tests::load::server::Engine;

#[tokio::test(flavor = "multi_thread")]
async fn the_server_accepts_every_step() -> Result<()> {
    for subject in &SUBJECTS {
        let mut service = Service::start(subject, 2, Engine::Sqlite, 1, None).await?;
        for step in subject.steps {
            service.prepare(step).await?;
            let played = service.play(step).await;
            played.with_context(|| format!("{}: {}", subject.name, step.name))?;
        }
    }
    Ok(())
}
