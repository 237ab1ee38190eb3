package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"filippo.io/age"
)

// The keys of a Secret with settings.
const (
	// KeyTarget is TargetVolume, or the URL of a bucket with an optional prefix.
	KeyTarget = "target"
	// KeyRecipients has one public key of age in each line.
	KeyRecipients      = "recipients"
	KeyAccessKeyID     = "accessKeyID"
	KeySecretAccessKey = "secretAccessKey"
	// KeyRegion is optional. By default, the client asks the S3 server.
	KeyRegion = "region"
	// KeyCA is optional. It replaces the CAs of the system.
	KeyCA = "ca.crt"
)

// TargetVolume selects the server's volume. A Secret cannot name a directory, so it cannot make the server write anywhere else.
const TargetVolume = "volume"

// Settings define where backups go, and who can read them.
type Settings struct {
	Target     Target
	Recipients []age.Recipient
}

// ParseSettings reads the data of a Secret. volume is the directory of the server's volume, or "" if it has none. The errors contain no
// values.
func ParseSettings(data map[string][]byte, volume string) (Settings, error) {
	//nolint:staticcheck // Its replacement refuses X25519 keys, which users have, and which Debian's age-keygen creates.
	recipients, err := age.ParseRecipients(bytes.NewReader(bytes.TrimSpace(data[KeyRecipients])))
	if err != nil {
		return Settings{}, fmt.Errorf("key %q must have one public key of age in each line, as age-keygen -y prints it", KeyRecipients)
	}
	if _, err := age.Encrypt(io.Discard, recipients...); err != nil {
		return Settings{}, fmt.Errorf("key %q has public keys that age cannot use together: use only keys of one type", KeyRecipients)
	}
	if value(data, KeyTarget) != TargetVolume {
		target, err := newBucket(data)
		return Settings{Target: target, Recipients: recipients}, err
	}
	if volume == "" {
		return Settings{}, fmt.Errorf("key %q selects the volume, but the server has none: start it with --backup-volume", KeyTarget)
	}
	return Settings{Target: Volume(volume), Recipients: recipients}, nil
}

// value returns the value of a key without the line break that editors add to files.
func value(data map[string][]byte, key string) string { return strings.TrimSpace(string(data[key])) }

// Open returns the target of the flags --settings and --volume. settings is a directory with a file for each key of the Secret. volume is
// a directory with the files of the volume.
func Open(settings, volume string) (Target, error) {
	switch {
	case (settings == "") == (volume == ""):
		return nil, errors.New("set either --settings for backups in S3, or --volume for backups in a directory")
	case volume != "":
		return Volume(volume), nil
	}
	data := map[string][]byte{}
	for _, key := range []string{KeyTarget, KeyAccessKeyID, KeySecretAccessKey, KeyRegion, KeyCA} {
		content, err := os.ReadFile(filepath.Join(settings, key))
		omitted := key != KeyTarget && errors.Is(err, fs.ErrNotExist)
		if err != nil && !omitted {
			return nil, fmt.Errorf("--settings must be a directory with a file for each key of the Secret: %w", err)
		}
		data[key] = content
	}
	if value(data, KeyTarget) == TargetVolume {
		return nil, fmt.Errorf("--settings %s selects the volume: name its directory with --volume instead", settings)
	}
	target, err := newBucket(data)
	if err != nil {
		return nil, fmt.Errorf("--settings %s: %w", settings, err)
	}
	return target, nil
}
