package sqlstore

import (
	"encoding/binary"
	"hash/crc32"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// encode returns the body of a record: protobuf, its length and a checksum. The body has the number and the namespace too, so it can be
// saved from a database of which nothing else is readable.
func encode(entry journal.Entry) ([]byte, error) {
	record := *entry.JournalRecord
	record.ObjectMeta = metav1.ObjectMeta{
		Name: record.Name, Namespace: record.Namespace, UID: record.UID,
		OwnerReferences: []metav1.OwnerReference{{UID: entry.NamespaceUID}},
	}
	body, err := record.Marshal()
	body = binary.BigEndian.AppendUint32(body, uint32(len(body)))
	return binary.BigEndian.AppendUint32(body, crc32.ChecksumIEEE(body)), err
}

// decode returns the record whose body is at the end of data, or false if there is no intact one.
func decode(data []byte) (journal.Entry, bool) {
	end := len(data) - 8
	if end < 0 {
		return journal.Entry{}, false
	}
	start := int64(end) - int64(binary.BigEndian.Uint32(data[end:]))
	if start < 0 || crc32.ChecksumIEEE(data[start:end+4]) != binary.BigEndian.Uint32(data[end+4:]) {
		return journal.Entry{}, false
	}
	record := &v1alpha1.JournalRecord{}
	if record.Unmarshal(data[start:end]) != nil || len(record.OwnerReferences) == 0 {
		return journal.Entry{}, false
	}
	entry := journal.Entry{JournalRecord: record, NamespaceUID: record.OwnerReferences[0].UID}
	record.OwnerReferences = nil
	return entry, true
}
