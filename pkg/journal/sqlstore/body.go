package sqlstore

import (
	"encoding/binary"
	"hash/crc32"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// encode returns the column "body" of a record: protobuf, its length and a checksum. The body repeats the number and the namespace, so
// that the record can be recovered from a damaged database without the other columns and tables.
func encode(entry journal.Entry) ([]byte, error) {
	record := *entry.JournalRecord
	record.ObjectMeta = metav1.ObjectMeta{
		Name: record.Name, Namespace: record.Namespace, UID: record.UID,
		// ObjectMeta has no field for the UID of the namespace, so an owner reference carries it.
		OwnerReferences: []metav1.OwnerReference{{UID: entry.NamespaceUID}},
	}
	body, err := record.Marshal()
	body = binary.BigEndian.AppendUint32(body, uint32(len(body)))
	return binary.BigEndian.AppendUint32(body, crc32.ChecksumIEEE(body)), err
}

// decode returns the record in a body, or false if the body is damaged.
func decode(body []byte) (journal.Entry, bool) {
	const lengthBytes = 4
	end := len(body) - lengthBytes - crc32.Size
	if end < 0 || crc32.ChecksumIEEE(body[:end+lengthBytes]) != binary.BigEndian.Uint32(body[end+lengthBytes:]) {
		return journal.Entry{}, false
	}
	record := &v1alpha1.JournalRecord{}
	if record.Unmarshal(body[:end]) != nil || len(record.OwnerReferences) == 0 {
		return journal.Entry{}, false
	}
	entry := journal.Entry{JournalRecord: record, NamespaceUID: record.OwnerReferences[0].UID}
	record.OwnerReferences = nil
	return entry, true
}
