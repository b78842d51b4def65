//! What the cloud options cost an idle member: lifecycle hooks, external secrets, uploads in a bucket, and load balancer probes.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::block_in_place;

use super::{Run, failed};
use crate::harness::postgres::Postgres;
use crate::harness::{Bucket, Cloud, Cluster, free_port};
use crate::load::process;
use crate::load::report::Row;

const PASSWORD: &str = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:first-AbCdEf";

/// Measures a member with these options, and then one without.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for (is_on, name) in [(true, "eider"), (false, "without them")] {
        let idle = Duration::from_secs(run.options.idle_seconds.into());
        match block_in_place(|| resident_mib(is_on, idle)) {
            Ok(mebibytes) => {
                let row = Row::new("idle member with options for a cloud", name);
                run.report.add(row.value(mebibytes, "MiB"));
            }
            Err(error) => failed("idle member", name, &error),
        }
    }
    Ok(())
}

/// The configuration with all cloud options.
fn options(bucket: &Bucket) -> Result<String> {
    Ok(format!(
        "{}[cluster]\nmachine = 'aws'\nmachine_group = 'chat'\n\
         [listeners.health]\nenabled = true\naddress = '127.0.0.1'\nport = {}\n\
         [acme]\ndns = 'route53'\ndns_zone = 'Z0123456789ABC'\n\
         [first_account]\naddress = 'anna@localhost'\npassword = 'aws-secret:{PASSWORD}'\n",
        bucket.config(),
        free_port()?,
    ))
}

fn resident_mib(is_on: bool, idle: Duration) -> Result<f64> {
    let database = Arc::new(Postgres::start(&["fsync=off"])?);
    let (cloud, bucket) = (Cloud::start()?, Bucket::start("*")?);
    cloud.keep(PASSWORD, "a password for the first account");
    let extra = if is_on {
        options(&bucket)?
    } else {
        String::new()
    };
    let cluster = Cluster::plan(database, 1, &extra)?;
    let member = &cluster.members[0];
    if is_on {
        member.environment(cloud.environment());
        member.trust(&bucket.trusted);
    }
    cluster.run(&[0])?;
    cluster.agreed()?;
    std::thread::sleep(idle);
    let process = member.process_id().context("the member has ended")?;
    Ok(process::resident_kib(process) as f64 / 1024.0)
}
