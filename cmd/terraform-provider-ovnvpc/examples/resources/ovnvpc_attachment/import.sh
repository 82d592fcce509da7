# The ID has the form VPC/NAME.
tofu import ovnvpc_attachment.web shop/web-1
