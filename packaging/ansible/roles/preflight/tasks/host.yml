---
- name: Check that --check has something to compare
  ansible.builtin.raw: test -x /usr/bin/ovn-vpc || { echo '--check works only on hosts that the playbook has set up.'; exit 1; }
  when: ansible_check_mode
  changed_when: false
  check_mode: false

- name: Install Python for Ansible
  ansible.builtin.raw: >-
    /usr/bin/python3 -c 'import apt' 2>/dev/null ||
    { apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install python3-apt && echo installed; }
  register: preflight_python
  changed_when: "'installed' in preflight_python.stdout"

- name: Gather facts
  ansible.builtin.setup:
    gather_subset: [min, network]

- name: Look for OVN, and examine the interfaces
  ansible.builtin.shell: "{{ lookup('template', 'inspect.sh.j2') }}"  # noqa: command-instead-of-shell
  register: preflight_inspection
  changed_when: false
  check_mode: false

- name: Remember the state of the host
  ansible.builtin.set_fact:
    preflight_host: "{{ preflight_inspection.stdout | from_yaml }}"

- name: Check the hosts
  vars:
    problems: "{{ lookup('template', 'host-problems.j2').splitlines() | map('trim') | select | list }}"
  ansible.builtin.fail:
    msg: "{{ problems }}"
  when: problems | length > 0
