---
# The certificates of the central CA give full access. Those of the hypervisor CA give the access of one chassis.
- name: Create the CAs
  ansible.builtin.command:
    argv: ["{{ role_path }}/files/issue", "{{ ovn_vpc_secrets_dir }}", "{{ item }}"]
  loop: [central-ca, hypervisor-ca]
  when: inventory_hostname == ovn_vpc_first_central
  delegate_to: localhost
  become: false
  register: certificates_ca
  changed_when: certificates_ca.stdout | length > 0

- name: Issue or renew the certificates
  ansible.builtin.command:
    argv:
      - "{{ role_path }}/files/issue"
      - "{{ ovn_vpc_secrets_dir }}"
      - "{{ item }}-ca"
      - "{{ inventory_hostname }}-{{ item }}.pem"
      # The southbound database and the clients of an agent require that this is the chassis name.
      - "{{ inventory_hostname if item == 'hypervisor' else 'central' }}"
      - "IP:{{ ovn_vpc_address }},DNS:{{ ([inventory_hostname] + (ovn_vpc_server_names if item == 'central' else [])) | join(',DNS:') }}"
      - "{{ ovn_vpc_certificate_days }}"
      - "{{ ovn_vpc_renewal_days }}"
  loop: "{{ certificates_roles }}"
  delegate_to: localhost
  become: false
  register: certificates_host
  changed_when: certificates_host.stdout | length > 0

- name: Copy the certificates of the CAs
  ansible.builtin.copy:
    content: "{{ query('file', *item.value) | join('\n') }}\n"
    dest: /etc/ovn-vpc/{{ item.key }}
    mode: "644"
  loop: "{{ certificates_cas | dict2items }}"
  loop_control:
    label: "{{ item.key }}"

- name: Copy the certificates and keys of the host
  ansible.builtin.copy:
    src: "{{ ovn_vpc_secrets_dir }}/{{ inventory_hostname }}-{{ item }}.pem"
    dest: /etc/ovn-vpc/{{ item }}.pem
    group: ovn-vpc
    # The server runs as the user ovn-vpc.
    mode: "{{ '640' if item == 'central' else '600' }}"
  loop: "{{ certificates_roles }}"
  diff: false
