# The ID has the form NAME.
tofu import ovnvpc_vpc.shop shop
