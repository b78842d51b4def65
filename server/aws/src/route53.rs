//! Sets and removes TXT records in Route 53, for ACME `dns-01` challenges.

use std::time::Duration;

use axum::http::{Method, Request};

use crate::Service;

/// Route 53 is global. Its requests are signed for `REGION`.
pub(crate) const SERVICE: Service = Service {
    name: "route53",
    variable: "ROUTE_53",
};
const REGION: &str = "us-east-1";
/// How often to check whether a change has reached all name servers.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const TTL_SECONDS: u32 = 60;

/// A change to a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Creates the record, or replaces its text.
    Set,
    /// Deletes the record.
    Remove,
}

/// Sets or removes a TXT record. After setting one, waits until all name servers have it.
///
/// # Errors
/// If a request fails.
pub async fn change(zone: &str, change: Change, name: &str, text: &str) -> Result<(), String> {
    let action = match change {
        Change::Set => "UPSERT",
        Change::Remove => "DELETE",
    };
    // A DNS name and base64url need no XML escaping.
    let body = format!(
        "<ChangeResourceRecordSetsRequest xmlns=\"https://route53.amazonaws.com/doc/2013-04-01/\"><ChangeBatch><Changes>\
         <Change><Action>{action}</Action><ResourceRecordSet><Name>{name}.</Name><Type>TXT</Type><TTL>{TTL_SECONDS}</TTL>\
         <ResourceRecords><ResourceRecord><Value>\"{text}\"</Value></ResourceRecord></ResourceRecords></ResourceRecordSet>\
         </Change></Changes></ChangeBatch></ChangeResourceRecordSetsRequest>"
    );
    let path = format!("/2013-04-01/hostedzone/{zone}/rrset");
    let mut response = send_request(Method::POST, &path, body).await?;
    while change == Change::Set && !response.contains("<Status>INSYNC</Status>") {
        let id = text_between(&response, "<Id>/change/", "</Id>");
        let id = id.ok_or_else(|| {
            format!("the response from Route 53 contains no change ID: {response}")
        })?;
        let path = format!("/2013-04-01/change/{id}");
        tokio::time::sleep(POLL_INTERVAL).await;
        response = send_request(Method::GET, &path, String::new()).await?;
    }
    Ok(())
}

async fn send_request(method: Method, path: &str, body: String) -> Result<String, String> {
    let request = Request::builder().method(method).uri(path);
    let request = request.header("content-type", "text/xml").body(body);
    let request = request.map_err(|error| error.to_string())?;
    let response = SERVICE.call(REGION, request).await?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}

fn text_between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    Some(text.split_once(before)?.1.split_once(after)?.0)
}
