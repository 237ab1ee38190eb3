package apiserver

import (
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	serverstorage "k8s.io/apiserver/pkg/server/storage"
	"k8s.io/apiserver/pkg/storage/storagebackend"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// EtcdPrefix is the prefix of all keys. The key of an object is
// /fieldplane/<group>/<resource>/<namespace>/<name>. Do not change it, because the
// server would no longer find stored objects.
const EtcdPrefix = "/fieldplane"

// StorageMediaType is the encoding of stored objects.
const StorageMediaType = runtime.ContentTypeProtobuf

// resources returns all resources that are stored in etcd.
func resources() []schema.GroupResource {
	return []schema.GroupResource{
		physical.Resource("iomodules"),
		physical.Resource("controllers"),
		physical.Resource("controlmodules"),
		physical.Resource("units"),
		physical.Resource("deviceprofiles"),
		physical.Resource("devicescans"),
		physical.Resource("alarms"),
		talos.Resource("talosclusters"),
		talos.Resource("talosmachines"),
	}
}

// NewStorageFactory returns the storage configuration of each resource. The simple
// factory of the options would ignore the media type and store JSON.
func NewStorageFactory(
	config storagebackend.Config, mediaType string, scheme *runtime.Scheme, codecs serializer.CodecFactory,
) *serverstorage.DefaultStorageFactory {
	enabled := serverstorage.NewResourceConfig()
	enabled.EnableVersions(physical.SchemeGroupVersion, talos.SchemeGroupVersion)
	factory := serverstorage.NewDefaultStorageFactory(config, mediaType, storageCodecs{codecs},
		serverstorage.NewDefaultResourceEncodingConfig(scheme), enabled, nil)
	for _, resource := range resources() {
		// The default prefix has no group, so two groups could conflict.
		factory.SetResourceEtcdPrefix(resource, resource.Group+"/"+resource.Resource)
	}
	return factory
}

// storageCodecs decode objects without apiVersion and kind. Otherwise the items of a list would have them if they come from etcd, and not
// if they come from the watch cache.
type storageCodecs struct{ serializer.CodecFactory }

// DecoderToVersion implements runtime.StorageSerializer.
func (c storageCodecs) DecoderToVersion(decoder runtime.Decoder, version runtime.GroupVersioner) runtime.Decoder {
	return runtime.WithoutVersionDecoder{Decoder: c.CodecFactory.DecoderToVersion(decoder, version)}
}
