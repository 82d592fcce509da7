---
# The lookup creates the file in the first run.
server_admin_token: "{{ lookup('password', ovn_vpc_secrets_dir ~ '/admin.token', length=43, chars=['ascii_letters', 'digits']) }}"
