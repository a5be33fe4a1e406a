# Stands before the commands of a page when commands.rs runs them. Its functions do what a
# reader does beside typing, and give the page's server free ports.
#   PROGRAM  the binary that stands in for `tern`
#   SAMPLES  the folder tests/data
#   FRESH    not empty: the page registers an application itself
#   OFFSETS  the reserved port offsets, ascending: for 0, 100 and 200, and a spare one
# TERN_PORT_OFFSET and other settings come from the test.
set -Eo pipefail
declare -A servers=()
read -ra offsets <<<"$OFFSETS"
http_port=$((8080 + TERN_PORT_OFFSET)) spare_port=$((8080 + offsets[-1]))
block=none last=$PWD/.last failure=$PWD/.failure
trap 'fail "this command fails: $BASH_COMMAND"' ERR
trap 'fail "the time is up"' TERM
trap 'end $?' EXIT

# The file also reports a failure in a subshell whose status is dropped, as in `echo "$(false)"`.
fail() { # reason
  echo "$block: $1" >>"$failure"
  exit 1
}

# Ends the servers, and reports what has failed.
end() { # exit status
  { kill -KILL "${servers[@]}"; wait; } 2>/dev/null || true
  if [ -e "$failure" ]; then cat "$failure" >&2; exit 1; fi
  exit "$1"
}

# Ends the servers of these folders, like Ctrl-C.
stop() { # folder..
  local folder
  for folder; do
    # The page may have ended this server already.
    { kill "${servers[$folder]}"; wait "${servers[$folder]}"; } || true
    unset "servers[$folder]"
  done
}

# Starts a server as if in a terminal of its own, and waits until it is ready. An earlier server of
# the same folder is ended first. Ports on the command line are moved like all others.
serve() { # words of the command..
  local folder=tern-data before='' word words=()
  if [[ $* =~ -mnesia\ dir\ ([^[:space:]]+) ]]; then folder=${BASH_REMATCH[1]}; fi
  for word; do
    case $before in
      --data) folder=$word ;;
      --port-offset) word=${offsets[word / 100]:?no ports are reserved for this offset} ;;
    esac
    before=$word
    if [[ $word =~ ^(cluster\.join=.*:)([0-9]+)$ ]]; then
      word=${BASH_REMATCH[1]}$((BASH_REMATCH[2] + TERN_PORT_OFFSET))
    elif [[ $word =~ ^listen\.[a-z_]+= ]]; then
      # The server adds its offset again.
      word=${BASH_REMATCH[0]}127.0.0.1:$((spare_port - TERN_PORT_OFFSET))
    fi
    words+=("$word")
  done
  if [ -n "${servers[$folder]:-}" ]; then stop "$folder"; fi
  "$PROGRAM" "${words[@]}" >>"$folder.log" 2>&1 &
  servers[$folder]=$!
  until command curl -sf --unix-socket "$folder/tern.sock" http://tern/health/ready >/dev/null; do
    kill -0 "${servers[$folder]}" || { cat "$folder.log" >&2; return 1; }
    sleep 0.05
  done
}

# Starts the node that guides/coming-from.md assumes, and then the page's own. They share a host, so
# their names must differ before the `@`.
serve_beside_first() { # words of the command..
  serve serve --region EU868 --name first@127.0.0.1
  mkdir -m 700 var-lib-tern
  cp -p tern-data/cluster.cookie var-lib-tern/
  set -- "${@//ejabberd@first/first@127.0.0.1:$((6369 + TERN_PORT_OFFSET))}"
  serve "${@//ejabberd@second/second@127.0.0.1}" --port-offset 100
}

# Tern has ChirpStack's API, so a second server on the spare port stands in for ChirpStack.
migrate() { # words of the command..
  if [ ! -d chirpstack ]; then
    TERN_PORT_OFFSET=${offsets[-1]} serve serve --region EU868 --data chirpstack
    "$PROGRAM" --data chirpstack gateway add 0016c001ff10a299 --name migrated
  fi
  "$PROGRAM" "$@" <chirpstack/admin.password
  if [[ $* != *--dry-run* ]]; then "$PROGRAM" gateway get migrated; fi
}

# A reader looks at the status until the new nodes have their votes.
await_joins() {
  local filter='all(.members[]; .status != "joining")'
  until "$PROGRAM" cluster status --json | jq -e "$filter" >/dev/null; do sleep 0.2; done
}

# No URL leaves the reserved ports. A login over HTTP reaches the page's server. All others lead to
# the spare port, which is closed unless the page opens a further listener or migrates.
tern() {
  local port=$spare_port word words=()
  if [[ $* == 'login http:'* ]]; then port=$http_port; fi
  for word; do
    if [[ $word =~ ^([^:]+://([^/@]*@)?)[^/?]+(.*)$ ]]; then
      word=${BASH_REMATCH[1]}127.0.0.1:$port${BASH_REMATCH[3]}
    fi
    words+=("${word//\/var\/lib\/tern/var-lib-tern}")
  done
  set -- "${words[@]}"
  if [[ $* == 'cluster status' ]]; then await_joins; fi
  case " $* " in
    *' serve '*ejabberd@first*) serve_beside_first "$@" ;;
    *' serve '*) serve "$@" ;;
    ' migrate chirpstack '*) migrate "$@" ;;
    # Without TERN_URL, later commands would prefer the local socket to the login.
    ' login '*) "$PROGRAM" "$@" --password-stdin <tern-data/admin.password && export TERN_URL=$2 ;;
    # It runs until Ctrl-C. Status 124 says that it still ran after a second.
    *' watch '*) timeout 1 "$PROGRAM" "$@" && return 1; [ $? = 124 ] ;;
    *) "$PROGRAM" "$@" >"$last" || fail "tern $* fails: $(<"$last")"; cat "$last" ;;
  esac
}

# Every address leads to the page's own server.
curl() {
  command curl --noproxy '*' --fail --show-error --connect-to "::127.0.0.1:$http_port" "$@"
}

# Ends as soon as the broker has accepted the subscription.
mosquitto_sub() {
  command mosquitto_sub -p $((1883 + TERN_PORT_OFFSET)) -E "$@"
}

# Other servers may run on this machine.
pidof() {
  echo "${servers[tern-data]}"
}

# What a reader puts where `..` stands.
new_key() { "$PROGRAM" api-key add "key-$RANDOM" --admin --json | jq -r .token; }
password() { sed -n 's/.*mosquitto_sub .* -P \([^ ]*\) .*/\1/p' "$last"; }

# Begins a block. Unless the block starts a server, one runs in this folder, with what the first
# commands of docs/start/gateway.md register.
begin() { # where the block stands, whether it starts a server
  block=$1
  if [ "$2" = true ] || [ -n "${servers[tern-data]:-}" ]; then return; fi
  stop "${!servers[@]}"
  serve serve --region EU868 || return
  if [ -n "$FRESH" ]; then return; fi
  tern application add office && tern profile add room-sensor &&
    tern device add 70b3d57ed0001234 --app-key 00112233445566778899aabbccddeeff --name room-5
}

printf 'dev_eui,app_key,name\n70b3d57ed0005678,%032x,room-6\n' 7 >keys.csv
cp -r "$SAMPLES/lorawan-server" backup-20220703-120000
# The self-signed certificate of operate/tls.md is its own CA.
ln -s node.pem ca.pem
