#!/bin/bash
# Readiness check for the API server. Queries /readyz on the metrics port, which does not log
# requests.
set -euo pipefail
exec 3<>/dev/tcp/127.0.0.1/9476
printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3
read -r _ status _ <&3
[ "$status" = 200 ]
