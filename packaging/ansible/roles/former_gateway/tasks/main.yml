---
# A bridge br-ex without a mark is the operator's. So is a mapping in ovn_vpc_controller_settings.
- name: Look for a bridge that the playbook has made for the external network
  ansible.builtin.command: >-
    ovs-vsctl --timeout 60 --bare
    -- --columns=name find Bridge external_ids:ovn-vpc-playbook=br-ex
    -- --columns=name find Port external_ids:ovn-vpc-playbook=br-ex
  when:
    - ovn_vpc_is_hypervisor and ovn_vpc_host_mode == 'none'
    - "'physnet1:br-ex' not in ovn_vpc_controller_settings['ovn-bridge-mappings'] | default('') | split(',')"
  register: former_gateway_marks
  changed_when: false
  check_mode: false

# A host carries traffic until the network no longer names it, so this cannot wait for the last play.
- name: Move the gateways away
  ansible.builtin.import_role:
    name: external_network
  when: former_gateway_hosts | length > 0 and not ansible_check_mode

- name: Disconnect the host from the external network
  when: inventory_hostname in former_gateway_hosts and not ansible_check_mode
  block:
    - name: Read the external networks
      ansible.builtin.command: ovn-vpc get externalnetworks --timeout 2m -o json
      delegate_to: "{{ ovn_vpc_first_central }}"
      register: former_gateway_all_networks
      changed_when: false

    - name: Remove the mapping and the bridge
      ansible.builtin.shell: "{{ lookup('file', 'disconnect.sh') }}"  # noqa: command-instead-of-shell
      when: former_gateway_needed_by | length == 0
      register: former_gateway_result
      changed_when: true

    - name: Warn about a bridge that stays
      vars:
        reason: >-
          {{ 'the external network ' ~ former_gateway_needed_by[0] ~ ' needs it' if former_gateway_needed_by
             else former_gateway_result.stdout | trim }}
      ansible.builtin.debug:
        msg:
          - "WARNING: {{ inventory_hostname }} is no longer a gateway chassis, but keeps the bridge br-ex, because {{ reason }}."
          - The playbook no longer sets up that bridge. Your network configuration must bring up its interface at boot.
      when: reason | length > 0
