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
      - curl
    install_recommends: false

# By default, the guests shut down one after the other, and each may take five minutes.
- name: Shut the guests down in parallel
  ansible.builtin.lineinfile:
    path: /etc/default/libvirt-guests
    regexp: ^#?PARALLEL_SHUTDOWN=
    line: PARALLEL_SHUTDOWN=20

- name: Shut the guests down with the host
  ansible.builtin.systemd:
    name: libvirt-guests
    enabled: true
    state: started
