# The ID has the form NAME.
tofu import ovnvpc_external_network.internet internet
