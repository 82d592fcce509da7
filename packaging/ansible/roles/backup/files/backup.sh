# Written by the ovn-vpc playbook, and run by ovn-vpc-backup.service.
# Backs up the northbound database to the current directory, and keeps the newest $1 backups.
set -eu
keep=$1
database=unix:/run/ovn/ovnnb_db.sock
file=nb-$(date --utc +%Y%m%dT%H%M%SZ).db
trap 'rm -f incomplete' EXIT

# A member that is cut off from its cluster would deliver old data.
ovsdb-client --timeout 60 wait $database OVN_Northbound connected
ovsdb-client --timeout 600 backup $database OVN_Northbound >incomplete
# This reads each record, and verifies its checksum.
ovsdb-tool show-log incomplete >/dev/null
sync incomplete
mv incomplete "$file"

# ovn-vpc doctor and the server's metrics read the age of this link.
ln --symbolic --force "$file" latest
printf '%s\n' nb-*.db | head --lines "-$keep" | xargs --no-run-if-empty rm
