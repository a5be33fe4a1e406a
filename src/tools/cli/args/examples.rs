//! The examples and explanations that `--help` shows after the options.

use settings::NAMES;

use crate::args::help::NO_BREAK_SPACE;

pub(crate) const TERN: &str = "\
First steps, up to the first reading and the first downlink:
  tern serve --region EU868                                a node; data in ./tern-data
  tern watch                                               shows what it receives
  tern gateway add 0016c001ff10a235 --name roof
  tern application add office
  tern profile add room-sensor
  tern device add 70b3d57ed0001234 --app-key 0011..eeff --name room-5
  tern mqtt-user add dashboard --application office        prints how to subscribe
  tern queue push room-5 --fport 10 --hex 0102

A name can be given instead of any identifier. EUIs and keys may have dashes, colons or spaces, in
either case. On the server's own host no password is needed. On another machine, log in first with
`tern login http://HOST:8080`.

Every server has the manual at http://HOST:8080/manual/";

pub(crate) const CLUSTER_JOIN: &str = "\
  tern cluster join n1@10.0.0.1            on either node; the empty one joins
  tern cluster join n1@10.0.0.1:6370       if n1 has another peer port than 6369
  tern cluster join n2@127.0.0.1           a node that `tern names` lists
Both nodes need the same cookie: see `tern cluster cookie`. Nothing is deleted: the joining node
keeps its former data in data.pre-join-.. in its data folder. A node that holds anything, be it one
gateway or a changed password, joins only with --discard-local.";

pub(crate) const CLUSTER_SET: &str = "\
  tern cluster set                     shows the settings
  tern cluster set --autoclean 10m     for all members at once, until the next change
  tern cluster set --max-retained-messages 5000000 --max-retained-bytes 4GiB
  tern cluster set --max-event-bytes 8GiB --max-event-age 30d
  tern cluster set --dev-addr-prefixes 48000800/29 --foreign-gateways 192.0.2.0/24
These take precedence over cluster.autoclean and cluster.min_members in each node's configuration.
A limit of the broker below what is stored deletes nothing: it only stops growth.
Lower bounds of the event log delete its oldest events.";

pub(crate) const CLUSTER_RECOVER: &str = "\
  tern cluster recover --accept-data-loss
Only for a cluster whose majority is lost for good, with its disks. Run it on the node that knows
most; the others say so. The node restarts as a new cluster with its data. Decisions that only the
lost nodes knew are gone. Never start the lost nodes again.";

pub(crate) const BACKUP: &str = "\
  tern backup tern.bak                 asks for a passphrase, which encrypts the keys
  tern backup /backups/tern.bak --replace --passphrase-file /etc/tern/passphrase
  tern backup verify tern.bak          reads everything, and says what is in it
  tern backup schedule --every 1d      each node writes one a day, and keeps seven
The file and the passphrase are all that `tern restore` needs. The passphrase can also be given as
TERN_PASSPHRASE. Copy the file to another machine.";

pub(crate) const RESTORE: &str = "\
  tern restore tern.bak --data /var/lib/tern
Run it on a machine on which no node has data, as the user of the server. Stop all nodes of the old
cluster for good first. Users, API keys and MQTT accounts work as before.";

pub(crate) const DEMO: &str = "\
  tern demo                        one node, two gateways, until Ctrl-C
  tern demo --nodes 3              a cluster; after a third of --for, and at least 10 s, its leader
                                   is killed with SIGKILL and later started again; a line every 5 s
                                   counts the uplinks accepted, delivered and lost
  tern demo --nodes 3 --for 60s    ends by itself, with an error if an uplink was lost
  tern demo --split                three nodes; one is cut off for 20 s and goes on alone; then all
                                   readings are counted: an error if one was lost
  tern demo --json                 one JSON object a line";

pub(crate) const WATCH: &str = "\
Each line says what the cluster received, its verdict, and what to do if something is wrong.
  tern watch                       the last lines, then everything as it happens
  tern watch --device room-5       only one device
  tern watch --frames              each frame with its receptions and its answer
  tern watch --frame 1-3-4711      all fields of one frame
  tern watch --json                one JSON object a line";

pub(crate) const LOGIN: &str = "\
  tern login http://10.0.0.5:8080                    asks for the password
  echo $PASSWORD | tern login http://10.0.0.5:8080 --email admin --password-stdin
  tern login https://n1.example.org:8443 --ca ca.pem     with your own CA, remembered
The first password of `admin` is in the file admin.password in the server's data folder. To get a
new one, run `tern user reset-password admin` on the server's host.";

pub(crate) const EVENTS: &str = "\
  tern events                      the last events
  tern events --follow             the last events, then new ones as they come
  tern events --after 1200         events after sequence number 1200, without a gap
  tern events --device room-5 --follow --json";

pub(crate) const DEVICE_ADD: &str = "\
  tern device add 70b3d57ed0001234 --app-key 00112233445566778899aabbccddeeff
  tern device add 70-B3-D5-7E-D0-00-12-34 --name room-5 --application office --profile room-sensor
LoRaWAN 1.0.x: give the key on the device's label with --app-key. (The REST API calls this key
nwkKey.) LoRaWAN 1.1: give both --nwk-key and --app-key. If there is only one application or
profile, its option can be left out. If there is none yet, it is made.";

pub(crate) const DEVICE_ACTIVATE: &str = "\
  tern device activate meter --dev-addr 01020304 --nwk-s-key KEY --app-s-key KEY
LoRaWAN 1.1 has three network session keys instead of the NwkSKey, and needs a profile with
--mac-version 1.1.0.";

pub(crate) const DEVICE_REJOIN: &str = "\
  tern device rejoin meter              new session keys
  tern device rejoin meter --type 0     also resets the radio settings
The old session holds until the device uses the new one.";

pub(crate) const DEVICE_IMPORT: &str = "\
  tern device import keys.csv --dry-run                      shows what would be done
  tern device import keys.csv --application office --profile room-sensor
  tern device import keys.csv --new-only                     does not change existing devices
  tern device import keys.xlsx --column Secret=app_key       says what a column holds
FILE is xlsx, or CSV as spreadsheets save it, with column names in the first line:
  dev_eui,join_eui,app_key,name
or JSON as The Things Stack and ChirpStack export it, or JSON in the form below. It can include the
activation with its counters, so that devices need not join again:
  {\"device\": {\"devEui\": \"..\", \"applicationId\": \"office\", \"deviceProfileId\": \"room\"},
   \"deviceKeys\": {\"nwkKey\": \"..\"},
   \"session\": {\"devAddr\": \"01020304\", \"nwkSEncKey\": \"..\", \"appSKey\": \"..\",
               \"fCntUp\": 8, \"nFCntDown\": 5, \"rx1Delay\": 1, \"channels\": \"0-2\"},
   \"queue\": [{\"fPort\": 10, \"data\": \"AQI=\", \"confirmed\": true}]}
All rows are checked before anything is written. For an existing device, only the values in the
file are changed, and an activated device keeps its session, queue and keys unless an option says
otherwise. Only a global administrator can import sessions. The import never lowers a frame counter
while its keys are in use.";

pub(crate) const DEVICE_EXPORT: &str = "\
  tern device export devices.csv                             for a spreadsheet, without secrets
  tern device export devices.json --keys --sessions          to move the devices to another server
Without a file, --json chooses JSON. Queued downlinks are not exported. In CSV, an apostrophe is put
before a text that a spreadsheet would take for a formula; the import takes it off again.";

pub(crate) const MQTT_USER_ADD: &str = "\
  tern mqtt-user add dashboard --application office     may read the events of one application
  tern mqtt-user add backend --application office --publish     may also queue downlinks
  tern mqtt-user add ops --all
  tern mqtt-user add pumps --rule 'allow all plant/%c/#'
A rule says allow or deny, then publish, subscribe or all, then a topic filter. In the filter, %u is
the user name and %c the client identifier. The first matching rule decides.
Prints a command that shows events, and with --publish one that queues a downlink. They hold the
password, which is not shown again.";

pub(crate) const QUEUE_PUSH: &str = "\
  tern queue push room-5 --fport 10 --hex 0102
  tern queue push 70b3d57ed0001234 --fport 10 --base64 AQI= --confirmed
A class A device receives the downlink after its next uplink.";

/// Returns the examples and the list of all settings for `tern serve --help`.
pub(crate) fn serve() -> String {
    let mut text = "\
  tern serve --region EU868
  tern serve --region US915 --set channels=8-15+65 --port-offset 100
  tern serve --config /etc/tern/tern.toml

Settings are read from tern.toml in this folder, else from /etc/tern/tern.toml, or from the file
that --config names. The environment (TERN_LISTEN__HTTP=127.0.0.1:8080) overrides the file, and
--set NAME=VALUE overrides both. The file is TOML, or has NAME = VALUE lines without quotes.
"
    .to_owned();
    for &(name, default, meaning) in NAMES {
        text.push_str(&format!("\n  {name:<24}   {meaning}"));
        if !default.is_empty() {
            text.push_str(&format!(" [default:{NO_BREAK_SPACE}{default}]"));
        }
    }
    text
}
