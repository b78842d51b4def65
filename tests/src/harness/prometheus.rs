//! Debian's Prometheus, scraping servers under test and evaluating the rules that they print.

use std::fs::File;
use std::net::Ipv4Addr;
use std::process::{Child, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{Server, external, free_port, http_get};

/// A running Prometheus. It is killed when this value is dropped. Its files are in the first server's directory.
pub struct Prometheus {
    child: Child,
    port: u16,
}

impl Prometheus {
    /// Starts it with the job `eider`. It answers queries a moment later.
    pub fn start(servers: &[Arc<Server>], rules: &str) -> Result<Self> {
        let directory = servers[0].directory.join("prometheus");
        std::fs::create_dir(&directory)?;
        let target = |server: &Arc<Server>| format!("{}:{}", server.address, server.http_port);
        let targets: Vec<_> = servers.iter().map(target).collect();
        let config = json!({
            "global": { "scrape_interval": "2s", "evaluation_interval": "1s" },
            "rule_files": ["rules.yml"],
            "scrape_configs": [{ "job_name": "eider", "static_configs": [{ "targets": targets }] }],
        });
        std::fs::write(directory.join("rules.yml"), rules)?;
        std::fs::write(directory.join("prometheus.yml"), config.to_string())?;
        let port = free_port()?;
        let child = external("prometheus")
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .current_dir(&directory)
            .stdin(Stdio::null())
            .stderr(File::create(directory.join("log"))?)
            .spawn()
            .context("prometheus: run `tests/install prometheus`")?;
        Ok(Self { child, port })
    }

    /// The current value of each series that a PromQL query yields.
    pub async fn query(&self, query: &str) -> Result<Vec<f64>> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let path = format!("/api/v1/query?query={encoded}");
        let response = http_get((Ipv4Addr::LOCALHOST, self.port).into(), &path).await?;
        let (_, body) = response.split_once("\r\n\r\n").context("no body")?;
        let answer: Value = serde_json::from_str(body).with_context(|| body.to_owned())?;
        ensure!(answer["status"] == "success", "{query}: {answer}");
        let mut values = Vec::new();
        for series in answer["data"]["result"].as_array().context("no result")? {
            values.push(series["value"][1].as_str().context("no value")?.parse()?);
        }
        Ok(values)
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        // Either fails only if the process is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
