#!/bin/bash
# Manages the container lab defined in docker-compose.yml.
#
#   hack/lab.sh up      build the image, start the containers, wait for guests
#   hack/lab.sh demo    run the demo scenarios
#   hack/lab.sh test    test the tutorial, a recreated VPC, hypervisor recovery and the demo scenarios
#   hack/lab.sh down    stop and remove the containers, but keep the database volumes
#   hack/lab.sh purge   also remove the volumes, the image and the private Docker engine
#   hack/lab.sh env     print the shell commands that point ovn-vpc and docker at the lab
#   hack/lab.sh exec HOST COMMAND...   run a command in a service (hv1) or a guest (hv1/www-1)
#   hack/lab.sh with-docker COMMAND... run a command with a Docker engine and Debian's base image
#
# The lab uses the running Docker engine. If there is none and the user is root, "up" starts a
# private dockerd and "down" stops it. Its files are in $OVN_VPC_ENGINE, which defaults to
# $OVN_VPC_CACHE/engine.
set -euo pipefail
cd "$(dirname "$0")/.."
export LC_ALL=C

cache=${OVN_VPC_CACHE:-$HOME/.cache/ovn-vpc}
engine=${OVN_VPC_ENGINE:-$cache/engine}
suite=${LAB_DEBIAN:-trixie}
base=debian:$suite-slim
label=org.ovn-vpc.lab
api=http://127.0.0.1:${LAB_API_PORT:-8443}

docker_reachable() { docker info >/dev/null 2>&1; }

# private_engine_pid prints the PID of the private dockerd, and fails if it is not running.
private_engine_pid() {
	local pid
	pid=$(cat "$engine/docker.pid" 2>/dev/null) || return 1
	tr '\0' '\n' <"/proc/$pid/cmdline" 2>/dev/null | grep -xF -- "--pidfile=$engine/docker.pid" >/dev/null && echo "$pid"
}

# select_engine points docker at the private engine if that is running.
select_engine() {
	if private_engine_pid >/dev/null; then
		export DOCKER_HOST=unix://$engine/docker.sock
		# The private engine adds no firewall rules, so its networks have no external access.
		# Builds use the host network instead.
		export LAB_BUILD_NETWORK=host DOCKER_BUILDKIT=0 COMPOSE_DOCKER_CLI_BUILD=0
	fi
}

# start_engine starts a private dockerd. It does not change the host's firewall or IP forwarding,
# and uses separate containerd namespaces.
start_engine() {
	[ "$(id -u)" = 0 ] || { echo "lab: cannot connect to Docker; start Docker, or run as root to use a private engine" >&2; return 1; }
	echo "== Start a private Docker engine in $engine"
	mkdir -p "$engine"
	rm -f "$engine/docker.pid"
	# setsid keeps Ctrl-C in the terminal from stopping dockerd.
	setsid dockerd --data-root="$engine/data" --exec-root="$engine/exec" --pidfile="$engine/docker.pid" \
		--host="unix://$engine/docker.sock" \
		--containerd-namespace=ovn-vpc --containerd-plugins-namespace=ovn-vpc-plugins \
		--bridge=none --iptables=false --ip6tables=false --ip-forward=false --ip-masq=false </dev/null >"$engine/dockerd.log" 2>&1 &
	export DOCKER_HOST=unix://$engine/docker.sock
	for _ in $(seq 300); do
		if docker_reachable; then
			select_engine
			return
		fi
		kill -0 $! 2>/dev/null || break
		sleep 0.1
	done
	echo "lab: dockerd failed to start; see $engine/dockerd.log" >&2
	return 1
}

# stop_engine stops the private dockerd and unmounts the network namespace that it leaves behind.
stop_engine() {
	local pid
	if pid=$(private_engine_pid); then
		kill "$pid"
		for _ in $(seq 300); do
			[ -e "/proc/$pid" ] || break
			sleep 0.1
		done
		[ ! -e "/proc/$pid" ] || { echo "lab: dockerd (PID $pid) did not exit within 30 seconds" >&2; return 1; }
	fi
	[ ! -e /proc/mounts ] || awk -v dir="$engine/" 'index($2, dir) == 1 {print $2}' /proc/mounts | sort -r | xargs -r umount
}

compose() {
	if docker compose version >/dev/null 2>&1; then docker compose "$@"; else docker-compose "$@"; fi
}

# ensure_base_image pulls the base image, or builds it if no registry is reachable.
ensure_base_image() {
	docker image inspect "$base" >/dev/null 2>&1 || docker pull -q "$base" || {
		local archive=$cache/$suite-base.tar.gz dir
		if [ ! -e "$archive" ]; then
			echo "lab: cannot pull $base; building it with debootstrap (about two minutes, first run only)"
			dir=$(mktemp -d)
			debootstrap --variant=minbase "$suite" "$dir/root" >"$dir/log" || { tail "$dir/log" >&2; return 1; }
			mkdir -p "$cache"
			tar -C "$dir/root" -c . | gzip -1 >"$archive.$$"
			mv "$archive.$$" "$archive"
			rm -rf --one-file-system "$dir"
		fi
		docker import --change "LABEL $label=base" "$archive" "$base" >/dev/null
	}
}

# build_binaries builds ovn-vpc and lab-node for the engine's architecture, which may differ from
# the host's.
build_binaries() {
	local arch
	arch=$(docker version --format '{{.Server.Arch}}')
	mkdir -p "bin/linux-$arch"
	CGO_ENABLED=0 GOOS=linux GOARCH=$arch go build -o "bin/linux-$arch/" ./cmd/ovn-vpc ./hack/lab/docker/lab-node
	export LAB_BUILDER=$base
}

# wait_healthy waits until all containers pass their health checks.
wait_healthy() {
	local states
	for _ in $(seq 240); do
		states=$(compose ps -q | xargs docker inspect --format '{{.Name}} {{.State.Status}} {{.State.Health.Status}}')
		grep -qv ' running healthy$' <<<"$states" || return 0
		! grep -q ' exited ' <<<"$states" || break
		sleep 0.5
	done
	echo "lab: some containers did not become healthy:"$'\n'"$states" >&2
	compose logs --tail=20 >&2
	return 1
}

up() {
	docker_reachable || start_engine
	echo "== Build the lab image"
	ensure_base_image
	build_binaries
	compose build central
	printf '\n== Start the containers and wait until they are healthy\n'
	compose up -d
	wait_healthy
	go run ./hack/demo -compose -guests
	cat <<END

The lab is running (see docs/how-to/lab.md). Stop it with "make lab-down".
  Web console     $api/
  REST API        $api/v1/vpcs
  API reference   $api/docs
  Load balancer   http://203.0.113.50 (only from inside the lab)

Next, fetch a page from the lab's internet host, or run the demo:
  hack/lab.sh exec internet curl -sS http://203.0.113.50
  make lab-demo
END
}

print_env() {
	echo "export OVN_VPC_SERVER=$api"
	[ -z "${DOCKER_HOST:-}" ] || echo "export DOCKER_HOST=$DOCKER_HOST"
}

# run_in runs a command in $1, which is SERVICE or SERVICE/GUEST.
run_in() {
	[ $# -ge 2 ] || usage
	local host=$1
	shift
	[[ $host != */* ]] || set -- ip netns exec "${host#*/}" "$@"
	if [ -t 0 ] && [ -t 1 ]; then compose exec "${host%%/*}" "$@"; else compose exec -T "${host%%/*}" "$@"; fi
}

# with_docker runs a command. If that needs a private engine, it stops the engine afterwards.
with_docker() {
	if ! docker_reachable; then
		trap stop_engine EXIT
		start_engine
	fi
	ensure_base_image
	LAB_BASE_IMAGE=$base "$@"
}

usage() {
	sed -n 's/^#   //p' hack/lab.sh >&2
	exit 1
}

down() {
	! docker_reachable || compose --profile cluster down "$@"
	[ "$*" != "" ] || stop_engine
}

# purge removes the whole lab. It removes the base image only if this script built it.
purge() {
	if docker_reachable; then
		down --volumes
		docker image ls -q ovn-vpc-lab | sort -u | xargs -r docker image rm -f >/dev/null
		docker image prune -f --filter "label=$label" >/dev/null
		docker image ls -q --filter "label=$label=base" debian | sort -u | xargs -r docker image rm >/dev/null
	fi
	stop_engine
	rm -rf --one-file-system "$engine"
}

select_engine
case ${1:-} in
up) up ;;
demo) go run ./hack/demo -compose ;;
test)
	echo "== lab-test on OVN $(run_in central ovn-northd --version </dev/null | awk 'NR == 1 {print $2}')"
	bin/gotestsum -- -count=1 -vet=off ./test/demo -compose
	;;
down) down ;;
purge) purge ;;
env) print_env ;;
exec) run_in "${@:2}" ;;
with-docker) with_docker "${@:2}" ;;
*) usage ;;
esac
