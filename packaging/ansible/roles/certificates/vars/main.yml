---
certificates_roles: "{{ (['central'] if ovn_vpc_is_central else []) + (['hypervisor'] if ovn_vpc_is_hypervisor else []) }}"

certificates_cas:
  central-ca.pem: ["{{ ovn_vpc_secrets_dir }}/central-ca.pem"]
  hypervisor-ca.pem: ["{{ ovn_vpc_secrets_dir }}/hypervisor-ca.pem"]
  both-cas.pem: ["{{ ovn_vpc_secrets_dir }}/central-ca.pem", "{{ ovn_vpc_secrets_dir }}/hypervisor-ca.pem"]
