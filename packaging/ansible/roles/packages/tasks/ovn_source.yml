---
# With an ordinary apt source, any newer OVN wins: an update by Debian, or one from the user's own source.
- name: Copy the fixed packages of OVN
  ansible.builtin.copy:
    src: "{{ ovn_vpc_fixed_debs_dir }}/"
    dest: /var/lib/ovn-vpc-apt/
    mode: "644"
    directory_mode: "755"

- name: Add the fixed packages to the sources of apt
  ansible.builtin.copy:
    content: |
      deb [trusted=yes] file:/var/lib/ovn-vpc-apt ./
    dest: /etc/apt/sources.list.d/ovn-vpc.list
    mode: "644"
