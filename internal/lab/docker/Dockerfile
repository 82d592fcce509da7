# One image for every service of docker-compose.yml: OVN and Open vSwitch of
# Debian, ovn-vpc, and what lets guests talk.

# DEBIAN is bookworm (OVN 23.03) or trixie (OVN 25.03).
ARG DEBIAN=bookworm
# BUILDER has Go, which Debian has too old. `make lab-up` has built the programs
# for the engine's architecture already, and names an image without Go here.
ARG BUILDER=golang:1.26-bookworm

FROM ${BUILDER} AS build
LABEL org.ovn-vpc.lab=build
WORKDIR /src
COPY . .
# A service that is not root reads them, whatever the umask of this checkout.
RUN internal/lab/docker/build.sh /out && chmod -R a+rX /out examples internal/lab/docker

FROM debian:${DEBIAN}-slim
LABEL org.ovn-vpc.lab=image
# No service of a package is started at its installation.
RUN printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d \
	&& apt-get update \
	&& DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
		ovn-central ovn-host openvswitch-switch iproute2 iputils-ping tcpdump ethtool \
	&& rm -rf /var/lib/apt/lists/*
ENV OVN_RUNDIR=/run/ovn OVS_RUNDIR=/run/openvswitch
WORKDIR /usr/share/ovn-vpc
COPY --from=build /src/examples/ examples/
COPY --from=build /src/internal/lab/docker/attachments.yaml examples/three-tier/
COPY --from=build /src/internal/lab/docker/*.sh /usr/local/lib/ovn-lab/
COPY --from=build /out/ /usr/local/bin/
