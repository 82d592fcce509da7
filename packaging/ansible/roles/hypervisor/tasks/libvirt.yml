---
- name: Install libvirt
  ansible.builtin.apt:
    name:
      - libvirt-daemon-system
      - libvirt-clients
      - "{{ 'qemu-system-x86' if ansible_facts.architecture == 'x86_64' else 'qemu-system-arm' }}"
      - qemu-utils
      - virt-install
      - xorriso
      - uuid-runtime
    install_recommends: false

# By default, the guests shut down one after the other, and each may take five minutes.
- name: Shut the guests down in parallel
  ansible.builtin.lineinfile:
    path: /etc/default/libvirt-guests
    regexp: ^#?PARALLEL_SHUTDOWN=
    line: PARALLEL_SHUTDOWN=20

- name: Keep libvirt running until the guests are down
  ansible.builtin.copy:
    src: libvirt-guests.service.d
    dest: /etc/systemd/system/
    mode: "644"
    directory_mode: "755"
  register: hypervisor_shutdown

- name: Shut the guests down with the host
  ansible.builtin.systemd:
    name: libvirt-guests
    daemon_reload: "{{ hypervisor_shutdown.changed }}"
    enabled: true
    state: started
