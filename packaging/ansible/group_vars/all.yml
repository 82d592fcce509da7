---
# Each task then needs one SSH command instead of three.
ansible_pipelining: true
ansible_python_interpreter: /usr/bin/python3
