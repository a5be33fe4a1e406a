//! Tests how settings are read from files, the environment and the command line.

use std::net::SocketAddr;
use std::time::Duration;

use cluster::bootstrap::BootstrapMode;

use super::*;

fn source(text: &str) -> Result<RawSettings, ConfigError> {
    let mut source = RawSettings::defaults();
    source.add_toml("tern.toml", text).map(|()| source)
}

fn environment(pairs: &[(&str, &str)]) -> Result<RawSettings, ConfigError> {
    let mut source = source("region = \"EU868\"")?;
    let pairs = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    source.add_environment(pairs).map(|()| source)
}

#[test]
fn the_defaults_need_nothing_else() {
    assert_eq!(RawSettings::defaults().finish().unwrap().serve.region, "");
    let error = source("channels = 8-15").unwrap().finish().unwrap_err().to_string();
    assert!(error.contains("need a region"), "{error}");
    let config = source("region = \"eu868\"").unwrap().finish().unwrap();
    assert_eq!(config.serve.region, "EU868");
    let ports: Vec<_> = config.serve.gateways.iter().map(SocketAddr::port).collect();
    assert_eq!(ports, [1700, 1680]);
    assert_eq!(config.serve.session_expiry_s, 604_800);
    assert_eq!(config.serve.reserve_bytes, 64 << 20);
}

#[test]
fn the_default_settings_differ_from_those_of_a_node_only_in_the_host() {
    let own = source("node.host = 127.0.0.1").unwrap().finish().unwrap().serve;
    assert_eq!(format!("{:?}", ServeSettings::default()), format!("{own:?}"));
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
    let broker = broker::BrokerConfig::new(mac::NodeId(1));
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
        ("log.level = verbose", "log.level"),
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
    assert_eq!(plain.beginning, BootstrapMode::Discover { expect: 3 });
    assert_eq!(plain.cookie.as_deref().map(String::as_str), Some(cookie));
    for off in [("MIX_ENV", "dev"), ("TERN_CLUSTER__DISCOVERY", "off")] {
        assert_eq!(with(&[off]).beginning, BootstrapMode::Alone);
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
    let error = source("[node]\n\ncookie = aWm4Qz81").unwrap_err().to_string();
    assert!(error.contains("tern.toml: line 3") && error.contains("needs quotes"), "{error}");
    assert!(!error.contains("aWm4Qz81"), "{error}");
}

#[test]
fn each_kind_of_discovery_is_set_by_lines_without_quotes() {
    for (kind, lines, found) in [
        ("static", "static.seeds = a1@127.0.0.1,b2@127.0.0.1", "a1@127.0.0.1,b2@127.0.0.1"),
        (
            "mcast",
            "mcast.addr = 239.192.0.7|mcast.ports = 4369,4370|mcast.iface = 0.0.0.0|\
             mcast.ttl = 255|mcast.loop = on",
            "239.192.0.7",
        ),
        ("dns", "dns.name = localhost|dns.app  = app", "localhost"),
        (
            "etcd",
            "etcd.server = http://127.0.0.1:2379|etcd.prefix = p|etcd.node_ttl = 1m",
            "p/tern/",
        ),
        (
            "k8s",
            "k8s.apiserver = http://127.0.0.1:8080|k8s.service_name = s|k8s.address_type = ip|\
             k8s.app_name = app|k8s.namespace = n",
            "n/s",
        ),
    ] {
        let text = format!(
            "##-----\n## A cluster\n\n    node.host = 127.0.0.1\nnode.proto_dist = inet_tcp\n\
             node.dist_listen_min = 6369\nnode.dist_listen_max = 7369\ncluster.autoheal = on\n\
             cluster.autoclean = 7m\nlog.level = warning\ncluster.discovery = {kind}\ncluster.{}",
            lines.replace('|', "\n\ncluster.")
        );
        let Config { serve, .. } = source(&text).unwrap().finish().unwrap();
        assert_eq!(serve.log_level, "warn");
        let discovery = serve.cluster.discovery;
        assert_eq!((discovery.kind, &*discovery.source), (Some(kind), found));
        assert_eq!(serve.rules.autoclean.after, Duration::from_secs(420));
    }
}

fn beginning(name: &str, value: &str) -> Result<String, ConfigError> {
    let mut source = source("cluster.discovery = static")?;
    source.add("--set", name, value.to_owned())?;
    let (BootstrapMode::Seeds(all) | BootstrapMode::Join(all)) =
        source.finish()?.serve.cluster.beginning
    else {
        panic!("{value}")
    };
    Ok(all.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
}

#[test]
fn a_list_may_stand_in_brackets_and_an_ipv6_address_keeps_its_own() {
    for (text, wanted) in [
        ("[n@a, n@b:7]", "a:6369 b:7"),
        ("[\"n@a\",'n@b']", "a:6369 b:6369"),
        ("[a]", "a:6369"),
        ("[::1]", "[::1]:6369"),
        ("[::1]:7, [::2]", "[::1]:7 [::2]:6369"),
        ("[[::1]:7, n@[::2]]", "[::1]:7 [::2]:6369"),
    ] {
        for name in ["cluster.static.seeds", "cluster.join"] {
            assert_eq!(beginning(name, text).unwrap(), wanted, "{name} = {text}");
        }
    }
    let config = environment(&[("TERN_LISTEN__GATEWAYS", "[0.0.0.0:1, [::]:2]")]).unwrap();
    assert_eq!(config.finish().unwrap().serve.gateways.len(), 2);
}

/// Each of these lists would lose a seed, or let every node found a cluster of its own.
#[test]
fn a_list_of_seeds_that_would_be_misread_is_refused() {
    for text in ["[n@a, n@b", "n@a n@b", "n@a;n@b", "a,b,c,d,e,f,g,h,i,j"] {
        let error = beginning("cluster.static.seeds", text).unwrap_err().to_string();
        assert!(error.contains("cluster.static.seeds"), "{text}: {error}");
    }
}

#[test]
fn the_flags_of_erlang_are_settings() {
    let mut source = RawSettings::defaults();
    let flags = "-sname app@second -setcookie QHZWKNDUXRBTLMAVYEGS -mnesia dir \"/var/db/a b\" \
                 -mnesia extra_db_nodes ['app@first', 'app@third'] -s mnesia \
                 -kernel inet_dist_listen_min 6900 -kernel inet_dist_listen_max 6909";
    source.add_erl_flags(flags).unwrap();
    let ServeSettings { data, cluster, .. } = source.finish().unwrap().serve;
    assert_eq!((&*cluster.name, &*data), ("app@second", Path::new("/var/db/a b")));
    assert_eq!(cluster.cookie.as_deref().map(String::as_str), Some("QHZWKNDUXRBTLMAVYEGS"));
    assert_eq!((cluster.listen[0].port(), cluster.listen.len()), (6900, 10));
    let targets = ["first:6900", "third:6900"].map(|one| one.parse().unwrap());
    assert_eq!(cluster.beginning, BootstrapMode::Join(targets.into()));
    for wrong in ["-setcookie", "-cookie Qz81", "Qz81", "-name a Qz81", "-kernel net_ticktime 5"] {
        let error = source.add_erl_flags(wrong).unwrap_err().to_string();
        assert!(error.contains("-setcookie, ") && !error.contains("Qz81"), "{error}");
    }
}

#[test]
fn the_member_file_of_eliasdb_is_a_configuration() {
    let json = r#"{"ClusterMemberName": "m1", "ClusterMemberRPC": "host1:9030",
        "ClusterSecret": "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0", "ReplicationFactor": 2}"#;
    let Config { serve: ServeSettings { cluster, .. }, warnings: remarks, .. } =
        source(json).unwrap().finish().unwrap();
    assert_eq!((&*cluster.name, &*cluster.address), ("m1@host1", "host1:0"));
    assert_eq!(cluster.listen, ["0.0.0.0:9030".parse().unwrap()]);
    assert!(cluster.cookie.is_some());
    assert!(remarks.is_empty(), "{remarks:?}");
    let error = source(r#"{"ClusterSecret": "secret123"}"#).unwrap().finish().unwrap_err();
    assert!(error.to_string().contains("published default"), "{error}");
}

#[test]
fn seeds_without_discovery_get_a_warning() {
    let remarks = |more: &str| {
        let text = format!("region = 'EU868'\ncluster.static.seeds = 'h1,h2'\n{more}");
        source(&text).unwrap().finish().unwrap().warnings.len()
    };
    assert_eq!([remarks(""), remarks("cluster.discovery = 'static'")], [1, 0]);
}

#[test]
fn a_module_of_the_log_filter_covers_all_its_crates() {
    let filter = |text| parse::log_level(text).unwrap();
    assert_eq!(filter("info,host=debug"), "info,host=debug");
    assert_eq!(filter("warn,node=trace"), "warn,node=trace,api=trace,broker=trace");
    assert_eq!(filter("server"), "runtime,rest,tls,descriptors,cli,demo");
}
