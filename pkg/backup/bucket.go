package backup

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // S3 defines it as the checksum of a part.
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// partSize is the part of a backup that is in memory. S3 allows 10,000 parts.
	partSize = 8 << 20
	// abortTimeout limits the removal of the parts of a failed upload. A server that shuts down keeps its lease meanwhile.
	abortTimeout = 5 * time.Second
	// requestAttempts is small, because the callers repeat a failed backup.
	requestAttempts = 3
	// maxListed limits the response of an S3 server.
	maxListed = 200_000
)

// bucket is a Target in S3.
type bucket struct {
	client *minio.Core
	name   string
	// prefix is empty or ends with a slash.
	prefix string
	// unsignedBody signs only the MD5 of an upload. Without TLS, the client would sign it in chunks, which Google does not support.
	unsignedBody bool
}

// newBucket uses only the credentials in data, never those of the environment or of a cloud's metadata service.
func newBucket(data map[string][]byte) (Target, error) {
	errTarget := fmt.Errorf("key %q must be %q or https://HOST[:PORT]/BUCKET[/PREFIX]", KeyTarget, TargetVolume)
	address, err := url.Parse(value(data, KeyTarget))
	if err != nil {
		return nil, errTarget
	}
	isHTTP := address.Scheme == "https" || address.Scheme == "http"
	hasExtraParts := address.User != nil || address.RawQuery != ""
	if !isHTTP || hasExtraParts {
		return nil, errTarget
	}
	name, prefix, _ := strings.Cut(strings.Trim(address.Path, "/"), "/")
	if s3utils.CheckValidBucketName(name) != nil || s3utils.CheckValidObjectNamePrefix(prefix) != nil {
		return nil, errTarget
	}
	if prefix != "" {
		prefix += "/"
	}
	for _, key := range []string{KeyAccessKeyID, KeySecretAccessKey} {
		if value(data, key) == "" {
			return nil, fmt.Errorf("key %q is missing: S3 needs it", key)
		}
	}
	// These values go into an HTTP header.
	for _, key := range []string{KeyAccessKeyID, KeyRegion} {
		if strings.ContainsFunc(value(data, key), unicode.IsControl) {
			return nil, fmt.Errorf("key %q must be one line of text", key)
		}
	}
	isGoogle := s3utils.IsGoogleEndpoint(*address)
	if !isGoogle && strings.HasSuffix(address.Hostname(), ".googleapis.com") {
		return nil, fmt.Errorf("for Google Cloud Storage, key %q must be https://storage.googleapis.com/BUCKET[/PREFIX]", KeyTarget)
	}

	secure := address.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	// Each backup creates a new client. Disable keep-alives, so that old clients leave no idle connections open.
	transport.DisableKeepAlives = true
	if ca := data[KeyCA]; len(ca) > 0 {
		roots := x509.NewCertPool()
		if !secure || !roots.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("key %q must have certificates in PEM, and needs a target with https", KeyCA)
		}
		transport.TLSClientConfig.RootCAs = roots
	}
	client, err := minio.NewCore(address.Host, &minio.Options{
		Creds:      credentials.NewStaticV4(value(data, KeyAccessKeyID), value(data, KeySecretAccessKey), ""),
		Secure:     secure,
		Transport:  transport,
		Region:     value(data, KeyRegion),
		MaxRetries: requestAttempts,
	})
	if err != nil {
		return nil, errTarget
	}
	return &bucket{client: client, name: name, prefix: prefix, unsignedBody: isGoogle}, nil
}

func (b *bucket) put(ctx context.Context, name string, content io.Reader) error {
	key := b.prefix + name
	// Only small files, such as checksums, have a known size.
	if short, ok := content.(*strings.Reader); ok {
		options := minio.PutObjectOptions{SendContentMd5: true, DisableContentSha256: b.unsignedBody}
		_, err := b.client.Client.PutObject(ctx, b.name, key, short, short.Size(), options)
		return bucketError(err)
	}
	// PutObject can upload in parts too, but not to Google: there it sends one request, without an MD5 and without retries.
	upload, err := b.client.NewMultipartUpload(ctx, b.name, key, minio.PutObjectOptions{})
	if err != nil {
		return bucketError(err)
	}
	parts, err := b.putParts(ctx, key, upload, content)
	if err == nil {
		_, err = b.client.CompleteMultipartUpload(ctx, b.name, key, upload, parts, minio.PutObjectOptions{ContentType: "application/xml"})
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		// If this fails too, the lifecycle rule of the bucket removes the parts.
		_ = b.client.AbortMultipartUpload(ctx, b.name, key, upload)
	}
	return bucketError(err)
}

// putParts sends content as the parts of an upload. The server verifies each part with its MD5.
func (b *bucket) putParts(ctx context.Context, key, upload string, content io.Reader) ([]minio.CompletePart, error) {
	var parts []minio.CompletePart
	buffer := make([]byte, partSize)
	for number := 1; ; number++ {
		size, err := io.ReadFull(content, buffer)
		if errors.Is(err, io.EOF) {
			return parts, nil
		}
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, err
		}
		sum := md5.Sum(buffer[:size]) //nolint:gosec // It only detects transmission errors.
		options := minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum[:]), DisableContentSha256: b.unsignedBody}
		part, err := b.client.PutObjectPart(ctx, b.name, key, upload, number, bytes.NewReader(buffer[:size]), int64(size), options)
		if err != nil {
			return nil, err
		}
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
	}
}

func (b *bucket) get(ctx context.Context, name string) (io.ReadCloser, error) {
	content, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	return content, bucketError(err)
}

func (b *bucket) list(ctx context.Context, dir string) (map[string]int64, error) {
	prefix := b.prefix
	if dir != "" {
		prefix += dir + "/"
	}
	files := map[string]int64{}
	for object := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		switch {
		case object.Err != nil:
			return nil, bucketError(object.Err)
		case len(files) == maxListed:
			return nil, &TargetError{
				Summary: "the target has too many objects: give it a prefix of its own", Cause: fmt.Errorf("more than %d", maxListed),
			}
		case strings.HasPrefix(object.Key, prefix):
			files[strings.TrimPrefix(object.Key, b.prefix)] = object.Size
		}
	}
	// Check the context, because the iterator may stop without an error when it ends, and the list would be incomplete.
	return files, bucketError(ctx.Err())
}

func (b *bucket) remove(ctx context.Context, name string) error {
	err := b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{})
	// Unlike Amazon, Google reports a missing file.
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return bucketError(err)
}
