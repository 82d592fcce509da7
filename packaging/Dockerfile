# The container image of the server. "make image" builds it; the context holds only the static binary and its licenses.
FROM scratch
LABEL org.opencontainers.image.title=ovn-vpc \
	org.opencontainers.image.source=https://github.com/ovn-vpc/ovn-vpc \
	org.opencontainers.image.licenses=Apache-2.0
COPY ovn-vpc /usr/bin/ovn-vpc
COPY LICENSE third-party-licenses.txt /usr/share/ovn-vpc/
USER 65532:65532
EXPOSE 8443
ENTRYPOINT ["/usr/bin/ovn-vpc"]
CMD ["serve", "--listen", "0.0.0.0:8443", "--tokens", "/etc/ovn-vpc/tokens", \
	"--tls-cert", "/etc/ovn-vpc/server.pem", "--tls-key", "/etc/ovn-vpc/server-key.pem"]
