---
- name: Write the admin token
  ansible.builtin.copy:
    content: "{{ server_admin_token }}\n"
    dest: /etc/ovn-vpc/admin.token
    mode: "600"
  diff: false

# Entries outside the block stay, such as those of "ovn-vpc token new --append".
- name: Write the token file
  ansible.builtin.blockinfile:
    path: /etc/ovn-vpc/tokens
    block: "{{ (['admin admin * ' ~ server_admin_token | hash('sha256')] + ovn_vpc_tokens) | join('\n') }}"
    create: true
    group: ovn-vpc
    mode: "640"
    # "token new" refuses to append to an invalid file.
    validate: >-
      sh -c 'cp "$0" "$0.copy"; trap "rm $0.copy" EXIT;
      ovn-vpc token new --name test --role viewer --vpc test --append "$0.copy" >/dev/null' %s

- name: Configure the CLI
  ansible.builtin.template:
    src: config.yaml.j2
    dest: /etc/ovn-vpc/config.yaml
    mode: "644"
  when: not ovn_vpc_single_host

- name: Configure the server
  ansible.builtin.template:
    src: ovn-vpc-server.j2
    dest: /etc/default/ovn-vpc-server
    mode: "644"

- name: Start the server
  ansible.builtin.systemd:
    name: "{{ item }}"
    enabled: true
    state: started
  loop: "{{ (['ovn-vpc-db@nb.socket', 'ovn-vpc-db@sb.socket'] if ovn_vpc_single_host else []) + ['ovn-vpc-server'] }}"
