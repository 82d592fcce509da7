---
# The databases share ovn-northd's file in /etc/default, and must not get this setting.
# A daemon that is running keeps its allocator until it restarts.
- name: Run ovn-northd and ovn-controller with jemalloc
  ansible.builtin.copy:
    src: jemalloc/
    dest: /etc/systemd/system/{{ item }}.service.d/
    mode: "644"
    directory_mode: "755"
  loop: "{{ (['ovn-northd'] if ovn_vpc_is_central else []) + (['ovn-controller'] if ovn_vpc_is_hypervisor else []) }}"
  register: packages_allocator

- name: Let systemd read that setting  # noqa: no-handler
  ansible.builtin.systemd:
    daemon_reload: true
  when: packages_allocator.changed
