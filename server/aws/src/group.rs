//! Lifecycle hooks of this instance's EC2 Auto Scaling group, which delay putting it in service and terminating it.

use std::time::Duration;

use aws_config::imds::Client;
use axum::http::Request;
use eider_base::errors::causes;
use form_urlencoded::Serializer;
use futures_util::future::BoxFuture;

use crate::Service;

/// The required name of the group's launch lifecycle hook.
pub const BEGINS: &str = "begins";
/// The required name of the group's termination lifecycle hook.
pub const ENDS: &str = "ends";
const SERVICE: Service = Service {
    name: "autoscaling",
    variable: "AUTO_SCALING",
};
/// Instance metadata is served locally, so a short timeout is enough.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);

/// This instance's Auto Scaling group, with the identifiers needed to complete its lifecycle actions.
pub struct Group {
    name: String,
    instance_id: String,
    region: String,
    metadata_client: Client,
}

impl Group {
    /// Reads the instance's id and region from the instance metadata.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn of_this_machine(name: &str) -> BoxFuture<'_, Result<Group, String>> {
        Box::pin(async move {
            let metadata_client = Client::builder()
                .connect_timeout(METADATA_TIMEOUT)
                .read_timeout(METADATA_TIMEOUT)
                .build();
            Ok(Group {
                name: name.to_owned(),
                instance_id: read(&metadata_client, "instance-id").await?,
                region: read(&metadata_client, "placement/region").await?,
                metadata_client,
            })
        })
    }

    /// Whether the group is terminating this instance.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn is_terminating(&self) -> BoxFuture<'_, Result<bool, String>> {
        Box::pin(async move {
            let target_state =
                read(&self.metadata_client, "autoscaling/target-lifecycle-state").await?;
            Ok(target_state == "Terminated")
        })
    }

    /// Completes a lifecycle action. Returns false if the hook was not open.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn go_on(&self, hook: &str) -> Result<bool, String> {
        let parameters = [("LifecycleActionResult", "CONTINUE")];
        self.call_action("CompleteLifecycleAction", hook, &parameters)
            .await
    }

    /// Extends the timeout of a lifecycle action. Returns false if the hook was not open.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn wait(&self, hook: &str) -> Result<bool, String> {
        self.call_action("RecordLifecycleActionHeartbeat", hook, &[])
            .await
    }

    async fn call_action(
        &self,
        action: &str,
        hook: &str,
        parameters: &[(&str, &str)],
    ) -> Result<bool, String> {
        let form = Serializer::new(String::new())
            .append_pair("Action", action)
            .append_pair("Version", "2011-01-01")
            .append_pair("AutoScalingGroupName", &self.name)
            .append_pair("LifecycleHookName", hook)
            .append_pair("InstanceId", &self.instance_id)
            .extend_pairs(parameters)
            .finish();
        let request = Request::post("/")
            .header(
                "content-type",
                "application/x-www-form-urlencoded; charset=utf-8",
            )
            .body(form)
            .map_err(|error| error.to_string())?;
        match SERVICE.call(&self.region, request).await {
            // The hook is not open yet, or was completed earlier.
            Err(refusal) if refusal.contains("No active Lifecycle Action") => Ok(false),
            result => result.map(|_| true),
        }
    }
}

async fn read(metadata_client: &Client, path: &str) -> Result<String, String> {
    let value = metadata_client
        .get(format!("/latest/meta-data/{path}"))
        .await;
    let value = value.map_err(|error| {
        format!(
            "cannot read {path} from the instance metadata: {}",
            causes(&error)
        )
    })?;
    Ok(value.as_ref().trim().to_owned())
}
