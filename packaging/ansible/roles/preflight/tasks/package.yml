---
- name: Copy the package
  vars:
    pattern: "{{ ovn_vpc_package_dir | realpath }}/ovn-vpc_*_{{ ovn_vpc_architecture }}.deb"
    files: "{{ query('fileglob', pattern) }}"
  block:
    - name: Check that there is one package
      ansible.builtin.fail:
        msg: "{{ files | length }} files match {{ pattern }}. Run make deb, or make dist for another architecture."
      when: files | length != 1

    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ files[0] }}"
        dest: "{{ ovn_vpc_package_copy }}"
        mode: "644"
      # --check would otherwise examine the package of the previous run.
      check_mode: false

- name: Compare the package with the installed version  # noqa: risky-shell-pipe
  ansible.builtin.shell: |
    set -eu
    new=$(dpkg-deb --field {{ ovn_vpc_package_copy }} Version)
    if [ "$(dpkg-query --show --showformat '${db:Status-Status}' ovn-vpc 2>/dev/null)" != installed ]; then
      echo install
      exit
    fi
    old=$(dpkg-query --show --showformat '${Version}' ovn-vpc)
    if dpkg --compare-versions "$new" lt "$old"; then
      echo "The host has ovn-vpc $old, but the package has the older $new. See Downgrade in docs/how-to/upgrade.md." >&2
      exit 1
    fi
    # A build with uncommitted changes has the version of its commit, but other files.
    if [ "$new" = "$old" ] && dpkg-deb --info {{ ovn_vpc_package_copy }} md5sums | cmp -s - /var/lib/dpkg/info/ovn-vpc.md5sums; then
      echo keep
    else
      echo upgrade
    fi
  register: preflight_package
  changed_when: false
  check_mode: false
