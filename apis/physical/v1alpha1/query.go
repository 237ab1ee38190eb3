package v1alpha1

import (
	"errors"
	"net/url"

	"k8s.io/apimachinery/pkg/conversion"
	"k8s.io/apimachinery/pkg/runtime"
)

// addQueryDecoders registers the functions that read options from the query of a request.
func addQueryDecoders(scheme *runtime.Scheme) error {
	return errors.Join(addQueryDecoder(scheme, decodeChannelQuery), addQueryDecoder(scheme, decodeTagQuery))
}

func addQueryDecoder[Options any](scheme *runtime.Scheme, decode func(url.Values, *Options) error) error {
	return scheme.AddConversionFunc((*url.Values)(nil), (*Options)(nil), func(query, options any, _ conversion.Scope) error {
		return decode(*query.(*url.Values), options.(*Options))
	})
}

func decodeChannelQuery(query url.Values, options *ChannelListOptions) error {
	options.Continue = query.Get("continue")
	options.Filter = query.Get("filter")
	return errors.Join(
		runtime.Convert_Slice_string_To_int64(new(query["limit"]), &options.Limit, nil),
		runtime.Convert_Slice_string_To_bool(new(query["values"]), &options.Values, nil),
		runtime.Convert_Slice_string_To_bool(new(query["quirks"]), &options.Quirks, nil),
	)
}

func decodeTagQuery(query url.Values, options *TagListOptions) error {
	options.Since = query.Get("since")
	options.Tags = query["tags"]
	options.Continue = query.Get("continue")
	return errors.Join(
		runtime.Convert_Slice_string_To_int64(new(query["limit"]), &options.Limit, nil),
		runtime.Convert_Slice_string_To_bool(new(query["watch"]), &options.Watch, nil),
	)
}
