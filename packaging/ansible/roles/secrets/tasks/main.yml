---
# The directory is next to the inventory, which many people keep in Git.
- name: Prepare the directory of the secrets
  when: inventory_hostname == ovn_vpc_first_central
  delegate_to: localhost
  become: false
  block:
    - name: Create the directory of the secrets
      ansible.builtin.file:
        path: "{{ ovn_vpc_secrets_dir }}"
        state: directory
        mode: "700"

    - name: Keep the secrets out of Git
      ansible.builtin.copy:
        content: "*\n"
        dest: "{{ ovn_vpc_secrets_dir }}/.gitignore"
        mode: "600"
        force: false
