# The image for all services in docker-compose.yml. It contains Debian's OVN and Open vSwitch,
# ovn-vpc and lab-node.

# DEBIAN is trixie (OVN 25.03) or bookworm (OVN 23.03).
ARG DEBIAN=trixie
# BUILDER provides Go, because Debian's version is too old. "make lab-up" builds the binaries on
# the host instead, and passes an image without Go.
ARG BUILDER=golang:1.26-bookworm

FROM ${BUILDER} AS build
LABEL org.ovn-vpc.lab=build
WORKDIR /src
COPY . .
# Unprivileged services must be able to read these files regardless of the checkout's umask.
RUN hack/lab/docker/build.sh /out && chmod -R a+rX /out examples hack/demo hack/lab/docker

FROM debian:${DEBIAN}-slim
LABEL org.ovn-vpc.lab=image
# policy-rc.d keeps packages from starting services during installation.
RUN printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d \
	&& apt-get update \
	&& DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
		ovn-central ovn-host openvswitch-switch iproute2 iputils-ping tcpdump ethtool curl netcat-openbsd \
	&& rm -rf /var/lib/apt/lists/*
ENV OVN_RUNDIR=/run/ovn OVS_RUNDIR=/run/openvswitch
WORKDIR /usr/share/ovn-vpc
COPY --from=build /src/examples/ examples/
COPY --from=build /src/hack/demo/vpc.yaml hack/demo/
COPY --from=build /src/hack/lab/docker/*.sh /usr/local/lib/ovn-lab/
COPY --from=build /out/ /usr/local/bin/
