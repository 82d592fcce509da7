/* Prints the addresses of a name, one per line. The DNS tests link it with musl, as Alpine does. */
#include <netdb.h>
#include <stdio.h>

int main(int argc, char **argv)
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *results;
	if (argc != 2) {
		fprintf(stderr, "usage: lookup NAME\n");
		return 2;
	}
	int error = getaddrinfo(argv[1], NULL, &hints, &results);
	if (error) {
		fprintf(stderr, "%s\n", gai_strerror(error));
		return 1;
	}
	for (struct addrinfo *r = results; r; r = r->ai_next) {
		char text[64];
		if (getnameinfo(r->ai_addr, r->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST))
			return 2;
		puts(text);
	}
	return 0;
}
