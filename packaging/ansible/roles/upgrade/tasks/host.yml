---
# A failure ends the playbook, so the later hosts keep running. This host stays drained until the next run.
- name: Read the external networks
  ansible.builtin.command: ovn-vpc get externalnetworks --timeout 2m -o json
  delegate_to: "{{ ovn_vpc_first_central }}"
  register: upgrade_all_networks
  changed_when: false
  check_mode: false

- name: Record that the drain is not the operator's
  ansible.builtin.copy:
    content: ""
    dest: "{{ upgrade_drain_record }}"
    mode: "600"
  delegate_to: localhost
  become: false
  when: upgrade_needs_drain

# The uplink of the previous host may need a moment before it can take gateways.
- name: Move the gateways away
  ansible.builtin.command: ovn-vpc drain {{ inventory_hostname }} --wait {{ upgrade_wait }} --timeout 2m
  delegate_to: "{{ ovn_vpc_first_central }}"
  when: upgrade_needs_drain
  register: upgrade_drain
  until: upgrade_drain is succeeded
  retries: 18
  changed_when: true

# Debian's packages restart their services.
- name: Upgrade OVN  # noqa: package-latest
  ansible.builtin.apt:
    name: "{{ ovn_vpc_ovn_packages }}"
    state: latest
    only_upgrade: true
    allow_change_held_packages: true
    install_recommends: false
  when: upgrade_has_new_ovn

- name: Hold the new packages of OVN
  ansible.builtin.include_role:
    name: packages
    tasks_from: hold.yml
  when: upgrade_has_new_ovn

- name: Adapt the settings to the new ovn-controller
  ansible.builtin.include_role:
    name: hypervisor
    tasks_from: settings.yml
  when: upgrade_has_new_ovn and ovn_vpc_is_hypervisor

- name: Upgrade ovn-vpc
  ansible.builtin.command: dpkg --force-confold --install {{ ovn_vpc_package_copy }}
  when: upgrade_has_new_package
  changed_when: true

- name: Restart the services whose configuration has changed
  ansible.builtin.systemd:
    name: "{{ item }}"
    state: restarted
  loop: "{{ upgrade_outdated.stdout_lines }}"

- name: Wait until the host works
  ansible.builtin.include_role:
    name: doctor
    tasks_from: host.yml

- name: Let the gateways return
  ansible.builtin.command: ovn-vpc undrain {{ inventory_hostname }} --wait {{ upgrade_wait }} --timeout 2m
  delegate_to: "{{ ovn_vpc_first_central }}"
  when: upgrade_needs_drain
  register: upgrade_undrain
  until: upgrade_undrain is succeeded
  retries: 18
  changed_when: true

- name: Record that the drain has ended
  ansible.builtin.file:
    path: "{{ upgrade_drain_record }}"
    state: absent
  delegate_to: localhost
  become: false
  when: upgrade_needs_drain or upgrade_was_interrupted
