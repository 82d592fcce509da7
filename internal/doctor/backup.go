package doctor

import (
	"os"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
)

const (
	// LatestBackup is a link to the last good backup of the northbound database. The playbook's timer maintains it.
	LatestBackup = "/var/backups/ovn-vpc/latest"
	// maxBackupAge allows for a daily timer with a random delay of one hour. The alert OVNVPCBackupOld has the same limit.
	maxBackupAge = 26 * time.Hour
)

// ReadBackupTime returns the time at which the timer last replaced link. isKnown is false on a host without such backups.
func ReadBackupTime(link string) (_ time.Time, isKnown bool) {
	info, err := os.Lstat(link)
	if err != nil {
		return time.Time{}, false
	}
	return info.ModTime(), true
}

// checkBackup warns if the backups of this host have stopped.
func checkBackup(c *check.Result, link string, now time.Time) {
	if last, isKnown := ReadBackupTime(link); isKnown && now.Sub(last) > maxBackupAge {
		c.AddWarning("read journalctl -u ovn-vpc-backup, and then run systemctl start ovn-vpc-backup.timer ovn-vpc-backup",
			"the last good backup on this central node is from %s", last.UTC().Format(time.RFC3339))
	}
}
