package backup_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
)

// memoryS3 is a bucket in memory, for providers whose host names change what the client sends. It serves one request at a time.
type memoryS3 struct {
	// google refuses bodies in chunks, and the deletion of a missing file.
	google bool
	files  map[string][]byte
	// uploads has the parts of each incomplete upload by their ETag.
	uploads map[string]map[string][]byte
	// intercept may respond instead of the bucket.
	intercept func(http.ResponseWriter, *http.Request) (responded bool)
}

// inMemory returns settings whose requests all go to a new bucket in memory. The client cannot open a connection.
func inMemory(t *testing.T, target string, keys backuptest.Volume) (backup.Settings, *memoryS3) {
	server := &memoryS3{
		google: strings.Contains(target, "googleapis"), files: map[string][]byte{}, uploads: map[string]map[string][]byte{},
	}
	original := minio.DefaultTransport
	defer func() { minio.DefaultTransport = original }()
	minio.DefaultTransport = func(bool) (*http.Transport, error) {
		refuse := func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("this test has no network")
		}
		transport := &http.Transport{DialContext: refuse}
		transport.RegisterProtocol("http", server)
		transport.RegisterProtocol("https", server)
		return transport, nil
	}
	data := s3Secret(t, target)
	data[backup.KeyRecipients] = keys.Secret()[backup.KeyRecipients]
	settings, err := backup.ParseSettings(data, "")
	require.NoError(t, err)
	return settings, server
}

func (s *memoryS3) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	if s.intercept == nil || !s.intercept(w, r) {
		s.serve(w, r)
	}
	return w.Result(), nil
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

func (s *memoryS3) serve(w http.ResponseWriter, r *http.Request) {
	key := strings.TrimPrefix(r.URL.Path, "/")
	if !strings.HasPrefix(r.URL.Host, "backups.") {
		_, key, _ = strings.Cut(key, "/")
	}
	query := r.URL.Query()
	content, exists := s.files[key]
	switch {
	case query.Has("location"):
		fmt.Fprint(w, "<LocationConstraint>EU</LocationConstraint>")
	case query.Has("list-type"):
		s.list(w, query.Get("prefix"), query.Get("continuation-token"))
	case query.Has("uploads"):
		s.uploads[key] = map[string][]byte{}
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case r.Method == http.MethodPut:
		s.put(w, r, key)
	case r.Method == http.MethodPost:
		s.complete(w, r, key)
	case r.Method == http.MethodDelete && query.Has("uploadId"):
		delete(s.uploads, key)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodDelete && (exists || !s.google):
		delete(s.files, key)
		w.WriteHeader(http.StatusNoContent)
	case !exists:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	default:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = w.Write(content)
	}
}

// list returns one file for each page.
func (s *memoryS3) list(w io.Writer, prefix, after string) {
	page := ""
	for _, key := range slices.Sorted(maps.Keys(s.files)) {
		if strings.HasPrefix(key, prefix) && key > after {
			page = fmt.Sprintf("<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(s.files[key])) +
				"<IsTruncated>true</IsTruncated><NextContinuationToken>" + key + "</NextContinuationToken>"
			break
		}
	}
	fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", page)
}

func (s *memoryS3) put(w http.ResponseWriter, r *http.Request, key string) {
	body, _ := io.ReadAll(r.Body)
	sum := md5.Sum(body)
	etag := fmt.Sprintf("%x", sum)
	switch {
	case r.ContentLength < 0 || strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING"):
		refuse(w, http.StatusBadRequest, "InvalidArgument")
	case r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]):
		refuse(w, http.StatusBadRequest, "BadDigest")
	case r.URL.Query().Has("uploadId"):
		s.uploads[key][etag] = body
		w.Header().Set("ETag", `"`+etag+`"`)
	default:
		s.files[key] = body
	}
}

func (s *memoryS3) complete(w http.ResponseWriter, r *http.Request, key string) {
	var request struct{ Part []struct{ ETag string } }
	if xml.NewDecoder(r.Body).Decode(&request) != nil {
		refuse(w, http.StatusBadRequest, "MalformedXML")
		return
	}
	s.files[key] = nil
	for _, part := range request.Part {
		s.files[key] = append(s.files[key], s.uploads[key][part.ETag]...)
	}
	delete(s.uploads, key)
	fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
}

const google = "https://storage.googleapis.com/backups/plant"

// Req: L-07
func TestBackupsWorkWithEachProvider(t *testing.T) {
	keys := backuptest.NewVolume(t)
	for _, target := range []string{
		google,
		"http://storage.googleapis.com/backups",
		"https://storage.googleapis.com:443/plant.example.com/a/b/",
		"https://s3.amazonaws.com/backups/plant",
		"https://s3.eu-central-1.amazonaws.com/backups/plant",
		"https://oss-eu-central-1.aliyuncs.com/backups/plant",
		"https://account.r2.cloudflarestorage.com/backups/plant",
		"https://[2001:db8::1]:9000/backups/plant",
	} {
		t.Run(target, func(t *testing.T) {
			settings, server := inMemory(t, target, keys)
			for n := range 3 {
				_, err := backup.Take(t.Context(), settings, dir, hour(n), 2, backuptest.Stream(snapshot()))
				require.NoError(t, err)
			}
			_, err := backup.Save(t.Context(), settings, dir, hour(3), backuptest.Stream(snapshot()[:100_000]))
			require.Error(t, err)
			assert.NotErrorAs(t, err, new(*backup.TargetError))
			assert.Empty(t, server.uploads)

			backups, err := backup.List(t.Context(), settings.Target)
			require.NoError(t, err)
			require.Len(t, backups, 2)
			for i, saved := range backups {
				assert.Equal(t, hour(i+1), saved.Time)
				var restored bytes.Buffer
				_, err = backup.Fetch(t.Context(), settings.Target, saved.Name, keys.Identities(), &restored)
				require.NoError(t, err)
				assert.Equal(t, snapshot(), restored.Bytes())
			}
		})
	}
}

// Req: L-07
func TestLostResponsesDoNotFailABackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := backuptest.NewVolume(t)
		settings, server := inMemory(t, google, keys)
		lose := false
		// Each first attempt to write or delete takes effect, but gets the error of a proxy.
		server.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodPut && r.Method != http.MethodDelete {
				return false
			}
			if lose = !lose; lose {
				server.serve(httptest.NewRecorder(), r)
				w.WriteHeader(http.StatusBadGateway)
			}
			return lose
		}
		_, err := backup.Take(t.Context(), settings, dir, hour(1), 1, backuptest.Stream(snapshot()))
		require.NoError(t, err)
		twoParts := backuptest.Complete(strings.Repeat("a", 9<<20))
		saved, err := backup.Take(t.Context(), settings, dir, hour(2), 1, backuptest.Stream(twoParts))
		require.NoError(t, err)
		var restored bytes.Buffer
		_, err = backup.Fetch(t.Context(), settings.Target, saved.Name, keys.Identities(), &restored)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(twoParts, restored.Bytes()), "the snapshot has changed")
	})
}

// Req: L-07
func TestCanceledBackupLeavesNoParts(t *testing.T) {
	settings, server := inMemory(t, google, backuptest.NewVolume(t))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	server.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut {
			cancel()
		}
		return false
	}
	_, err := backup.Save(ctx, settings, dir, hour(1), backuptest.Stream(snapshot()))
	require.Error(t, err)
	assert.Empty(t, server.uploads)
	assert.Empty(t, server.files)
}

// Req: L-07
func TestSummaryNamesTheSideThatFailed(t *testing.T) {
	const client = `the S3 client cannot send its request or read the response: check the key "target"`
	for name, c := range map[string]struct {
		target, body, summary string
		status                int
	}{
		"refusal":        {google, "<Error><Code>AccessDenied</Code></Error>", "the S3 server responds with status 403, AccessDenied", 403},
		"web page":       {google, "<!DOCTYPE html><p>Log in", client, 200},
		"name too long":  {google + strings.Repeat("a", 1010), "", client, 500},
		"empty UploadId": {google, "<InitiateMultipartUploadResult/>", client, 200},
	} {
		settings, server := inMemory(t, c.target, backuptest.NewVolume(t))
		server.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
			return true
		}
		_, err := backup.Save(t.Context(), settings, dir, hour(1), backuptest.Stream(snapshot()))
		require.Error(t, err, name)
		assert.Equal(t, c.summary, backup.Explain(err), name)
	}
}

// Req: L-07
func TestSummaryExplainsFailedConnections(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	summary := func(ctx context.Context, target string) string {
		settings, err := backup.ParseSettings(s3Secret(t, target+"/bucket"), "")
		require.NoError(t, err)
		_, err = backup.List(ctx, settings.Target)
		require.Error(t, err)
		return backup.Explain(err)
	}
	assert.Contains(t, summary(t.Context(), strings.Replace(server.URL, "http", "https", 1)), "without TLS")
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	assert.Equal(t, "the S3 server does not respond", summary(expired, server.URL))
}
