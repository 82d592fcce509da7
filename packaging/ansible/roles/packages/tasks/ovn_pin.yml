---
# With a setting such as APT::Default-Release, apt would prefer Debian's packages although they are older.
# A host gets this pin only when it is about to get the fixes. Until then, a new role needs the plain package, in the version that the host runs.
- name: Let apt avoid the packages without the fixes
  vars:
    unfixed: "{{ ovn_vpc_fixed_version | split('+') | first }}"
  ansible.builtin.copy:
    content: |
      Package: ovn-common ovn-central ovn-host
      Pin: version /^{{ unfixed }}([+]b[0-9]+)?$/
      Pin-Priority: 100
    dest: /etc/apt/preferences.d/ovn-vpc
    mode: "644"
  when: ovn_vpc_has_fixed_debs
