---
# All settings of the playbook, with their defaults. Set them in the inventory.

# Whether one host runs everything, on Unix sockets and without certificates.
ovn_vpc_single_host: false

# The host's IPv4 address for the databases and the agent's API. Each host of a cluster needs one.
ovn_vpc_address: 127.0.0.1

# The IPv4 address of a hypervisor's tunnels, if they use another network.
ovn_vpc_tunnel_address: "{{ ovn_vpc_address }}"

# vxlan or geneve. A later change interrupts the traffic between all hypervisors at once.
ovn_vpc_encapsulation: "{{ 'geneve' if ovn_vpc_single_host else 'vxlan' }}"

# kernel or userspace. The userspace datapath needs no kernel module, but is only for trusted guests.
ovn_vpc_datapath: kernel

# In a cluster, the userspace datapath needs a spare interface for the tunnels. The playbook adds it to the
# bridge br-phy, and gives that bridge ovn_vpc_tunnel_address, which then needs a prefix length.
ovn_vpc_tunnel_interface: ""

# none, bridged, routed, or on a single host masqueraded.
ovn_vpc_external_mode: none

# The spare interface of a bridged network. It must have no address. Drain a gateway chassis before you change it.
ovn_vpc_external_interface: ""

# The spec of the ExternalNetwork "public", without mode, physicalNetwork and chassis.
# On the routed network of a cluster, the playbook adds the hosts' addresses and ovn_vpc_trusted_addresses to blockedPrefixes.
ovn_vpc_external_network: {}

# A host with a masqueraded or routed network forwards packets. From these interfaces, it forwards only
# replies, the traffic of guests, and port forwards. The default is the interface of the default route.
ovn_vpc_uplinks: "{{ [ansible_facts.default_ipv4.interface | default('')] | select | list }}"

# The most connections that a hypervisor tracks for each guest, and in each NAT zone of a router. 0 means no limit.
# By default there is a limit as soon as there is a tenant, which is an entry of ovn_vpc_tokens with an offering.
ovn_vpc_connection_limit: "{{ 20000 if ovn_vpc_tokens | select('search', 'offering=') | list | length > 0 else 0 }}"

# Whether to install libvirt and QEMU on a hypervisor.
ovn_vpc_libvirt: true

# Entries of the servers' token file. The playbook adds the token "admin".
ovn_vpc_tokens: []

# More DNS names for the certificates of the central nodes.
ovn_vpc_server_names: []

# Addresses or prefixes of other machines that the firewall treats like central nodes, such as southbound relays.
ovn_vpc_trusted_addresses: []

# More options for "ovn-vpc serve", "ovn-vpc agent" and ovn-controller.
ovn_vpc_server_options: ""
ovn_vpc_agent_options: ""
ovn_vpc_controller_options: ""

# More external_ids for ovn-controller(8). They override those of the playbook.
ovn_vpc_controller_settings: {}

# The lifetime of a host's certificate, and how long before its end a run renews it.
ovn_vpc_certificate_days: 825
ovn_vpc_renewal_days: 365

# The number of daily backups that each central node keeps in /var/backups/ovn-vpc.
ovn_vpc_backups: 14

# Whether the hosts may get other CAs than they have. Set this with -e for one run, after a loss or theft of the secrets.
ovn_vpc_replace_cas: false

# Whether the central nodes may start with empty databases, which cuts off all guests. Set this with -e for one run, if you have no backup.
ovn_vpc_start_empty: false

# Whether the firewalls may close to a hypervisor that is registered with OVN, but missing from the inventory. Set this with -e for one run.
ovn_vpc_cut_off_hypervisors: false

# Whether to upgrade OVN and Open vSwitch too, which the playbook otherwise holds. That interrupts the guests of each host for some seconds.
ovn_vpc_upgrade_ovn: false

# The directory with the results of "make deb" and "make ovn-debs", on the control machine.
ovn_vpc_package_dir: "{{ playbook_dir }}/../../dist"

# The directory for the CAs and the admin token, on the control machine.
ovn_vpc_secrets_dir: "{{ inventory_dir }}/secrets"
