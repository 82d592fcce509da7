---
# The program in the new package decides, because its server would not start with a file that only the installed version accepts.
# "token new" refuses to append to an invalid file. In its errors, a line number of ovn_vpc_tokens is the number of the entry.
- name: Validate ovn_vpc_tokens and the other lines of the token file
  ansible.builtin.shell:
    cmd: |
      set -eu
      dir=$(mktemp -d -p /var/cache)
      trap 'rm -r "$dir"' EXIT
      cd "$dir"
      dpkg-deb --extract {{ ovn_vpc_package_copy }} package
      validate() { package/usr/bin/ovn-vpc token new --name test --role viewer --vpc test --append "$1" >/dev/null; }

      cat >ovn_vpc_tokens
      validate ovn_vpc_tokens

      # The lines outside the playbook's block stay in the file. Here they keep their numbers, and the entries follow them.
      if [ -e /etc/ovn-vpc/tokens ]; then
        awk '/^# BEGIN ANSIBLE MANAGED BLOCK/, /^# END ANSIBLE MANAGED BLOCK/ { $0 = "" } { print }' /etc/ovn-vpc/tokens >tokens
        cat ovn_vpc_tokens >>tokens
        validate tokens
      fi
    stdin: "{{ ovn_vpc_tokens | join('\n') }}\n"
  changed_when: false
  check_mode: false
