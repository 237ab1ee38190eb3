package backup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// partSize is the part of a backup that is in memory. S3 allows 10,000 parts.
	partSize = 8 << 20
	// requestAttempts is small, because the callers repeat a failed backup.
	requestAttempts = 3
	// maxListed limits the response of an S3 server.
	maxListed = 200_000
)

// bucket is a Target in S3.
type bucket struct {
	client *minio.Client
	name   string
	// prefix is empty or ends with a slash.
	prefix string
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
	if s3utils.CheckValidBucketName(name) != nil {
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
	client, err := minio.New(address.Host, &minio.Options{
		Creds:      credentials.NewStaticV4(value(data, KeyAccessKeyID), value(data, KeySecretAccessKey), ""),
		Secure:     secure,
		Transport:  transport,
		Region:     value(data, KeyRegion),
		MaxRetries: requestAttempts,
	})
	if err != nil {
		return nil, errTarget
	}
	return &bucket{client: client, name: name, prefix: prefix}, nil
}

func (b *bucket) put(ctx context.Context, name string, content io.Reader) error {
	// -1 means that the size is unknown, and makes the client upload in parts. Small files, such as checksums, have a known size.
	size := int64(-1)
	if short, ok := content.(*strings.Reader); ok {
		size = short.Size()
	}
	// The server verifies each part with its MD5.
	options := minio.PutObjectOptions{PartSize: partSize, SendContentMd5: true}
	_, err := b.client.PutObject(ctx, b.name, b.prefix+name, content, size, options)
	return bucketError(err)
}

func (b *bucket) get(ctx context.Context, name string) (io.ReadCloser, error) {
	content, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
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
	return bucketError(b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
}

// errorCode matches the codes of S3, such as AccessDenied. Only such a code goes into a summary, because any other text of the server may
// quote the request, and so reveal the settings.
var errorCode = regexp.MustCompile(`^([A-Z][a-z]{1,20}){1,8}$`)

func bucketError(err error) error {
	if err == nil {
		return nil
	}
	summary := "the S3 server does not respond"
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		summary = fmt.Sprintf("the S3 server responds with status %d", response.StatusCode)
		if errorCode.MatchString(response.Code) {
			summary += ", " + response.Code
		}
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		summary = fmt.Sprintf("the certificate of the S3 server is not trusted or has expired: check it, and the key %q", KeyCA)
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		summary = fmt.Sprintf("the certificate of the S3 server has no subjectAltName for the host in %q: add one, or correct the host",
			KeyTarget)
	}
	return &TargetError{Summary: summary, Cause: err}
}
