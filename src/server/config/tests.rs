//! Tests how settings are read from files, the environment and the command line.

use super::*;

fn source(text: &str) -> Result<Source, ConfigError> {
    let mut source = Source::defaults();
    source.add_toml("tern.toml", text).map(|()| source)
}

fn environment(pairs: &[(&str, &str)]) -> Result<Source, ConfigError> {
    let mut source = source("region = \"EU868\"")?;
    let pairs = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    source.add_environment(pairs).map(|()| source)
}

#[test]
fn defaults_need_a_region_and_nothing_else() {
    let error = Source::defaults().finish().unwrap_err().to_string();
    assert!(error.contains("region = \"EU868\"") && error.contains("US915"), "{error}");
    let config = source("region = \"eu868\"").unwrap().finish().unwrap();
    assert_eq!(config.serve.region, "EU868");
    let ports: Vec<_> = config.serve.gateways.iter().map(SocketAddr::port).collect();
    assert_eq!(ports, [1700, 1680]);
    assert_eq!(config.serve.session_expiry_s, 604_800);
    assert_eq!(config.serve.reserve_bytes, 64 << 20);
}

/// Checks that the demo and the simulator use the same default delays and session expiry as
/// `tern serve`.
#[test]
fn demo_and_simulator_run_with_the_times_of_the_product() {
    let serve = source("region = \"EU868\"").unwrap().finish().unwrap().serve;
    let mac = mac::MacConfig::new(mac::NodeId(1), serve.net_id);
    assert_eq!(
        (serve.dedup, serve.downlink_wait, serve.gateway_delay),
        (mac.dedup, mac.downlink_wait, mac.gateway_delay)
    );
    let broker = node::broker::BrokerConfig::new(mac::NodeId(1));
    assert_eq!(serve.session_expiry_s, broker.session_expiry_s);
}

#[test]
fn a_file_sets_what_it_names_and_the_offset_moves_every_port() {
    let config = source(
        "region = \"US915\"\nchannels = \"8-15+65\"\nport_offset = 100\n[listen]\n\
             gateways = [\"[::1]:1700\"]\nhttp = \"127.0.0.1:0\"\n[downlink]\nwait = \"0ms\"\n",
    );
    let config = config.unwrap().finish().unwrap();
    assert_eq!(config.serve.gateways, ["[::1]:1800".parse().unwrap()]);
    assert_eq!((config.serve.mqtt.port(), config.serve.http.port()), (1983, 0));
    assert_eq!(config.serve.downlink_wait, Duration::ZERO);
    assert_eq!(config.serve.channels.map(|set| set.to_string()), Some("8-15+65".into()));
}

#[test]
fn a_misspelt_name_is_an_error_that_names_the_nearest() {
    for (text, name, nearest) in [
        ("regoin = \"EU868\"", "regoin", "region"),
        ("[listen]\nhtpp = \"x\"", "listen.htpp", "listen.http"),
        ("[downlink]\nwiat = \"1s\"", "downlink.wiat", "downlink.wait"),
    ] {
        let error = source(text).unwrap_err();
        let expected =
            ConfigError::Unknown { place: "tern.toml".into(), name: name.into(), nearest };
        assert_eq!(error, expected);
    }
}

#[test]
fn the_environment_wins_and_only_its_own_names_count() {
    let config = environment(&[
        ("TERN_LISTEN__HTTP", "127.0.0.1:9000"),
        ("TERN_PORT_OFFSET", "1"),
        ("TERN_CONFIG", "x"),
        ("TERN_SERVICE_HOST", "10.0.0.1"),
        ("TERN_PORT_1883_TCP_ADDR", "10.0.0.1"),
        ("PATH", "/bin"),
    ]);
    let config = config.unwrap().finish().unwrap();
    assert_eq!(config.serve.http.port(), 9001);
    for wrong in ["TERN_LISTEN__HTPP", "TERN_REGOIN", "TERN_MQTT__X"] {
        assert!(environment(&[(wrong, "x")]).is_err(), "{wrong}");
    }
}

#[test]
fn a_value_that_cannot_be_used_says_where_it_stands() {
    for (text, name) in [
        ("port_offset = 70000", "port_offset"),
        ("[listen]\nhttp = \"8080\"", "listen.http"),
        ("[listen]\nmqtt = [\"0.0.0.0:1\", \"0.0.0.0:2\"]", "listen.mqtt"),
        ("port_offset = 65000", "listen.gateways"),
        ("[downlink]\nwait = \"1 week\"", "downlink.wait"),
        ("[downlink]\nwait = 5", "downlink.wait"),
        ("[storage]\nreserve = \"99999999999GiB\"", "storage.reserve"),
        ("net_id = \"xyz\"", "net_id"),
        ("channels = \"a\"", "channels"),
    ] {
        let text = format!("region = \"EU868\"\n{text}");
        let error = source(&text).and_then(|source| source.finish()).unwrap_err();
        let ConfigError::Value { name: seen, .. } = &error else { panic!("{error}") };
        assert_eq!(seen, name, "{error}");
    }
    assert!(matches!(source("region = \n"), Err(ConfigError::File { .. })));
}

#[test]
fn the_variables_of_containers_replace_only_defaults() {
    let cookie = "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0";
    let image = [
        ("NODE_DNS", "ewallet.default.svc.cluster.local"),
        ("NODE_HOST", "10.1.2.3"),
        ("NODE_NAME", "ewallet"),
        ("ERLANG_COOKIE", cookie),
        ("DIST_MIN", "6900"),
        ("DIST_MAX", "6909"),
    ];
    let with = |more: &[(&str, &str)]| {
        environment(&[more, &image[..]].concat()).unwrap().finish().unwrap().serve.cluster
    };
    let plain = with(&[("MIX_ENV", "prod"), ("CLUSTER_COOKIE", "")]);
    assert_eq!((&*plain.name, &*plain.address), ("ewallet@10.1.2.3", "10.1.2.3:0"));
    assert_eq!((plain.listen[0].port(), plain.listen.len()), (6900, 10));
    assert_eq!(plain.beginning, host::forming::Beginning::Discover { expect: 3 });
    assert_eq!(plain.cookie.as_deref().map(String::as_str), Some(cookie));
    for off in [("MIX_ENV", "dev"), ("TERN_CLUSTER__DISCOVERY", "off")] {
        assert_eq!(with(&[off]).beginning, host::forming::Beginning::Alone);
    }
    let own = with(&[("TERN_NODE__NAME", "n1"), ("TERN_LISTEN__PEERS", "0.0.0.0:7000")]);
    assert_eq!((&*own.name, own.listen[0].port()), ("n1@10.1.2.3", 7000));
}

#[test]
fn a_wrong_setting_of_discovery_is_named() {
    for (kind, name, value) in [
        ("dns", "cluster.dns.name", ""),
        ("dns", "cluster.dns.name", "tern.$(POD_NAMESPACE).svc"),
        ("dns", "cluster.dns.type", "txt"),
        ("dns", "cluster.dns.server", "ns.example"),
        ("dns", "cluster.expect", "10"),
        ("mcast", "cluster.mcast.addr", "10.0.0.1"),
        ("mcast", "cluster.mcast.ports", "4369,0"),
        ("mcast", "cluster.mcast.ttl", "256"),
        ("etcd", "cluster.etcd.server", "127.0.0.1:2379"),
        ("etcd", "cluster.etcd.node_ttl", "1s"),
        ("k8s", "cluster.k8s.apiserver", ""),
        ("k8s", "cluster.k8s.service_name", "a/../b"),
        ("k8s", "cluster.k8s.address_type", "pod"),
        ("consul", "cluster.discovery", "consul"),
        ("off", "node.dist_listen_max", "80"),
    ] {
        let usual = "region = 'EU868'\nnode.host = 'h'\n[cluster]\ndns.name = 'n'\n\
                     k8s = { apiserver = 'http://h', service_name = 's' }";
        let mut source = source(&format!("{usual}\ndiscovery = '{kind}'")).unwrap();
        source.add("--set", name, value.to_owned()).unwrap();
        let error = source.finish().unwrap_err();
        assert!(matches!(&error, ConfigError::Value { name: seen, .. } if seen == name), "{error}");
    }
}

#[test]
fn an_error_in_the_file_names_the_line_and_not_its_content() {
    for end in ["\n", "\r"] {
        let error = source(&format!("region = 'EU868'{end}node.cookie = aWm4Qz81")).unwrap_err();
        let error = error.to_string();
        assert!(error.contains("needs quotes") && !error.contains("aWm4Qz81"), "{error}");
    }
    assert!(source("\n\na = b").unwrap_err().to_string().contains("line 3"));
}

#[test]
fn seeds_without_discovery_get_a_warning() {
    let remarks = |more: &str| {
        let text = format!("region = 'EU868'\ncluster.static.seeds = 'h1,h2'\n{more}");
        source(&text).unwrap().finish().unwrap().remarks.len()
    };
    assert_eq!([remarks(""), remarks("cluster.discovery = 'static'")], [1, 0]);
}
