//! Validates `[cluster]`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::Findings;
use crate::listeners::addresses_conflict;
use crate::schema::Describe;
use crate::{Cluster, Config};

pub(super) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let cluster = &config.cluster;
    let Some(secret) = &cluster.join_secret else {
        return;
    };
    if let Err(what) = cluster.parsed_secrets()
        && !secret.is_reference()
    {
        found.add("cluster.join_secret", secret, what);
    }
    found.ranges("cluster", cluster, &Cluster::fields());
    if cluster.cloud_provider.is_some() && cluster.autoscaling_group.is_none() {
        let what = "needs cluster.autoscaling_group, the name of this instance's autoscaling group";
        found.add("cluster.cloud_provider", cluster.cloud_provider, what);
    }
    let own = cluster.address.as_ref().map(|own| own.parse::<IpAddr>());
    if let Some(Err(_)) = own {
        let what =
            "must be the IP address at which other members reach this one, for example 10.0.0.5";
        found.add("cluster.address", &cluster.address, what);
    }
    if cluster.listen_address.is_some() && cluster.listen_ip().is_none() {
        let what = "must be an IP address of this machine, for example 10.0.0.5";
        found.add("cluster.listen_address", &cluster.listen_address, what);
    }
    if let Some(Err(what)) = cluster
        .client_address
        .as_deref()
        .map(crate::cluster::client_port)
    {
        found.add("cluster.client_address", &cluster.client_address, what);
    }
    // The cluster port must not conflict with a listener. Default web, s2s and component listeners are skipped if it does.
    let listens = match cluster.bind_ip(own.and_then(Result::ok)) {
        Some(one) => vec![one],
        None => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
    };
    let listens = listens.into_iter();
    let listens: Vec<_> = listens
        .map(|own| SocketAddr::new(own, cluster.port))
        .collect();
    let http = &config.listeners.http;
    let named = config.listeners.all().into_iter();
    let named = named.filter(|(listener, _)| !config.listeners.is_default_listener(*listener));
    let others = named
        .map(|(_, listener)| listener.socket_addresses())
        .chain(http.enabled.then(|| http.socket_addresses()));
    if others
        .flatten()
        .any(|addresses| addresses_conflict(&listens, &addresses))
    {
        let what = "is already used by another listener: choose another port";
        found.add("cluster.port", cluster.port, what);
    }
}
