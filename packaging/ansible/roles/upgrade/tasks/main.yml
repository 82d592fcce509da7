---
# Unlike a handler, this also finds the restarts that an interrupted run has left out.
# The CAs count as configuration: OVN loads a new CA while it runs, but trusts the old CA until it restarts.
- name: Find services that are older than their configuration
  ansible.builtin.shell: |
    set -eu
    for unit in {{ upgrade_units | join(' ') }}; do
      started=$(systemctl show --value --timestamp=unix --property InactiveExitTimestamp "$unit")
      for file in "/etc/default/$unit" {{ '' if ovn_vpc_single_host else '/etc/ovn-vpc/both-cas.pem' }}; do
        if [ "$(stat --format %Y "$file")" -gt "${started#@}" ]; then
          echo "$unit"
          break
        fi
      done
    done
  register: upgrade_outdated
  changed_when: false
  check_mode: false

- name: Prefer the fixed packages of OVN
  ansible.builtin.include_role:
    name: packages
    tasks_from: ovn_pin.yml
  when: ovn_vpc_upgrade_ovn | bool and not upgrade_must_keep_databases

# A new release needs another order of the hosts, and a conversion of the databases.
- name: Check that the newer OVN packages are of the same release  # noqa: risky-shell-pipe
  ansible.builtin.shell: |
    releases=$(LC_ALL=C apt-cache policy ovn-common | awk '/Installed:|Candidate:/ {print substr($2, 1, 5)}' | uniq)
    if [ "$(echo "$releases" | wc -l)" -gt 1 ]; then
      echo "apt offers another release of OVN, which the playbook cannot install. See Upgrade OVN in docs/how-to/upgrade.md." >&2
      exit 1
    fi
  when: ovn_vpc_upgrade_ovn | bool and not ansible_check_mode
  changed_when: false

- name: Look for newer OVN packages  # noqa: package-latest
  ansible.builtin.apt:
    name: "{{ ovn_vpc_ovn_packages }}"
    state: latest
    only_upgrade: true
    allow_change_held_packages: true
    install_recommends: false
  when: ovn_vpc_upgrade_ovn | bool and not upgrade_must_keep_databases
  check_mode: true
  register: upgrade_ovn

# This task only makes --check report the upgrade as a change.
- name: Look for the fixed packages, which --check has not offered to apt
  ansible.builtin.command:
    argv: [dpkg, --compare-versions, "{{ preflight_host.ovn_version }}", lt, "{{ ovn_vpc_fixed_version }}"]
  when: ansible_check_mode and ovn_vpc_has_fixed_debs and upgrade_ovn is not skipped
  register: upgrade_fixed_ovn
  changed_when: upgrade_fixed_ovn.rc == 0
  failed_when: upgrade_fixed_ovn.rc > 1
  check_mode: false

- name: Restart or upgrade this host
  ansible.builtin.include_tasks: host.yml
  when: upgrade_disturbs_gateways or upgrade_outdated.stdout_lines | length > 0
