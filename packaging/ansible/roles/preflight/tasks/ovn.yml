---
# A run that leaves the OVN of a host alone needs no packages, so that an urgent change never waits for a build.
- name: Check that an OVN with the security fixes is available  # noqa: risky-shell-pipe command-instead-of-module
  ansible.builtin.shell: |
    apt-get -qq update
    candidate=$(LC_ALL=C apt-cache policy ovn-common | awk '/Candidate:/ && $2 != "(none)" {print $2}')
    dpkg --compare-versions "$candidate" ge {{ ovn_vpc_fixed_version | quote }}
  when:
    - not ovn_vpc_has_fixed_debs
    - not ovn_vpc_keeps_ovn or ovn_vpc_upgrade_ovn | bool
  register: preflight_candidate
  failed_when: false
  changed_when: false
  check_mode: false

- name: Check that the fixed packages of OVN have been built
  ansible.builtin.fail:
    msg: >-
      Debian's OVN lets a guest read the memory of ovn-controller, and {{ ovn_vpc_fixed_debs_dir }} lacks the fixed packages.
      Run make ovn-debs ARCH={{ ovn_vpc_architecture }}
  when: preflight_candidate.rc | default(0) != 0
