# A lab with the OVN control plane, three hypervisors, the ovn-vpc API server and an "internet" host.
# Start it with "make lab-up"; see docs/how-to/lab.md. These environment variables configure it:
#
#   LAB_DEBIAN     trixie (OVN 25.03, the default) or bookworm (23.03)
#   LAB_ENCAP      vxlan (the default) or geneve
#   LAB_NET        first three octets of the underlay subnet (default 198.18.1)
#   LAB_NB_PORT    northbound database port on 127.0.0.1 (default 6641)
#   LAB_SB_PORT    southbound database port on 127.0.0.1 (default 6642)
#   LAB_API_PORT   REST API port on 127.0.0.1 (default 8443)
#   COMPOSE_PROFILES=cluster   run each database as a three-server Raft cluster

x-service: &service
  image: "ovn-vpc-lab:${LAB_DEBIAN:-trixie}"
  pull_policy: never # the "central" service builds the image
  cap_drop: [ALL]

x-environment: &environment
  LAB_SERVERS: "${LAB_NET:-198.18.1}.2 ${LAB_NET:-198.18.1}.3 ${LAB_NET:-198.18.1}.4"
  LAB_PROFILES: "${COMPOSE_PROFILES:-}"
  LAB_ENCAP: "${LAB_ENCAP:-vxlan}"
  no_proxy: "*" # Docker may pass the host's proxy settings to curl

x-central: &central
  <<: *service
  command: /usr/local/lib/ovn-lab/central.sh
  cap_add:
    - NET_ADMIN # disable checksum offload, which the userspace datapath does not support
  healthcheck:
    test:
      - CMD-SHELL
      - >-
        ovn-appctl -t /run/ovn/ovn-northd.ctl status | grep -Eq 'active|standby' &&
        ovn-nbctl --no-leader-only get NB_Global . nb_cfg &&
        ovn-sbctl --no-leader-only get SB_Global . nb_cfg
    interval: 3s
    timeout: 10s
    retries: 20

x-hypervisor: &hypervisor
  <<: *service
  command: /usr/local/lib/ovn-lab/hypervisor.sh
  cap_add:
    - NET_ADMIN # create bridges, tap devices and guest interfaces
    - NET_RAW # open raw sockets for the userspace datapath and ping
    - SYS_ADMIN # manage guest network namespaces with setns(2) and mount(2)
    - NET_BIND_SERVICE # let guests listen on ports below 1024
    - SETUID # let tcpdump drop privileges
    - SETGID # let tcpdump drop privileges
    - CHOWN # let "tcpdump -w" give its file to the user tcpdump
    - DAC_OVERRIDE # let "tcpdump -w" overwrite that file
    - KILL # let kill and timeout stop tcpdump
  devices:
    - /dev/net/tun # the internal ports of the userspace datapath are tap devices
  security_opt:
    - apparmor:unconfined # Docker's profile denies mount(2) even with SYS_ADMIN
  tmpfs:
    - /run # a restarted hypervisor rebuilds its state from the southbound database
  depends_on:
    central: {condition: service_healthy}
  restart: on-failure
  healthcheck:
    test: ["CMD", "/usr/local/lib/ovn-lab/healthy.sh"]
    interval: 3s
    timeout: 10s
    retries: 20

services:
  central:
    <<: *central
    build:
      context: .
      dockerfile: hack/lab/docker/Dockerfile
      network: "${LAB_BUILD_NETWORK:-default}"
      args:
        DEBIAN: "${LAB_DEBIAN:-trixie}"
        BUILDER: "${LAB_BUILDER:-golang:1.26-bookworm}"
    environment: {<<: *environment, LAB_ADDRESS: "${LAB_NET:-198.18.1}.2"}
    networks: {underlay: {ipv4_address: "${LAB_NET:-198.18.1}.2"}}
    volumes: ["central:/var/lib/ovn"]
    ports:
      - "127.0.0.1:${LAB_NB_PORT:-6641}:6641"
      - "127.0.0.1:${LAB_SB_PORT:-6642}:6642"

  central2:
    <<: *central
    profiles: [cluster]
    environment: {<<: *environment, LAB_ADDRESS: "${LAB_NET:-198.18.1}.3"}
    networks: {underlay: {ipv4_address: "${LAB_NET:-198.18.1}.3"}}
    volumes: ["central2:/var/lib/ovn"]

  central3:
    <<: *central
    profiles: [cluster]
    environment: {<<: *environment, LAB_ADDRESS: "${LAB_NET:-198.18.1}.4"}
    networks: {underlay: {ipv4_address: "${LAB_NET:-198.18.1}.4"}}
    volumes: ["central3:/var/lib/ovn"]

  hv1:
    <<: *hypervisor
    environment: {<<: *environment, LAB_CHASSIS: hv1, LAB_ADDRESS: "${LAB_NET:-198.18.1}.11"}
    networks: {underlay: {ipv4_address: "${LAB_NET:-198.18.1}.11"}}

  hv2:
    <<: *hypervisor
    environment: {<<: *environment, LAB_CHASSIS: hv2, LAB_ADDRESS: "${LAB_NET:-198.18.1}.12"}
    networks: {underlay: {ipv4_address: "${LAB_NET:-198.18.1}.12"}}

  hv3:
    <<: *hypervisor
    environment: {<<: *environment, LAB_CHASSIS: hv3, LAB_ADDRESS: "${LAB_NET:-198.18.1}.13"}
    networks: {underlay: {ipv4_address: "${LAB_NET:-198.18.1}.13"}}

  internet:
    <<: *service
    command: /usr/local/lib/ovn-lab/internet.sh
    cap_add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE, SETUID, SETGID, CHOWN, DAC_OVERRIDE, KILL] # as for the hypervisors
    devices: [/dev/net/tun]
    tmpfs: [/run]
    environment: *environment
    networks: {underlay: {ipv4_address: "${LAB_NET:-198.18.1}.6"}}
    depends_on: [central] # for the image
    restart: on-failure
    healthcheck:
      test: ["CMD", "curl", "-fsS", "http://203.0.113.1"]
      interval: 3s
      timeout: 10s
      retries: 20

  translator:
    <<: *service
    command: /usr/local/lib/ovn-lab/translator.sh
    cap_add:
      - NET_ADMIN # disable checksum offload, so that the server can reach the agents
    tmpfs:
      - /tmp # clears the /tmp/applied readiness marker on restart
    environment:
      <<: *environment
      # For ovn-nbctl and ovn-sbctl in the container, which skip the servers that do not run. translator.sh sets the server's own.
      OVN_NB_DB: "tcp:${LAB_NET:-198.18.1}.2:6641,tcp:${LAB_NET:-198.18.1}.3:6641,tcp:${LAB_NET:-198.18.1}.4:6641"
      OVN_SB_DB: "tcp:${LAB_NET:-198.18.1}.2:6642,tcp:${LAB_NET:-198.18.1}.3:6642,tcp:${LAB_NET:-198.18.1}.4:6642"
      OVN_VPC_SERVER: "http://127.0.0.1:8443" # for commands in the container
    networks: {underlay: {ipv4_address: "${LAB_NET:-198.18.1}.5"}}
    ports:
      - "127.0.0.1:${LAB_API_PORT:-8443}:8443"
    depends_on:
      central: {condition: service_healthy}
    stop_grace_period: 15s # the server gives in-flight requests 10s to finish
    healthcheck:
      test: ["CMD-SHELL", "test -e /tmp/applied && /usr/local/lib/ovn-lab/ready.sh"]
      interval: 3s
      timeout: 10s
      retries: 20

networks:
  underlay:
    ipam:
      config:
        - subnet: "${LAB_NET:-198.18.1}.0/24"

volumes:
  central: {}
  central2: {}
  central3: {}
