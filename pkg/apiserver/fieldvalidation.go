package apiserver

import (
	"net/http"
	"reflect"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/endpoints/handlers/negotiation"
	"k8s.io/apiserver/pkg/endpoints/request"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

const fieldValidationParameter = "fieldValidation"

// requestBody is the body of a request.
type requestBody struct {
	raw []byte
	// content is the decoded JSON or YAML of an object or of a part of one. It is nil for other bodies, such as a JSON patch.
	content any
	// objectType is the type of the object that the request writes, or nil.
	objectType reflect.Type
}

// defaultToStrict makes a write Strict unless its client has chosen a fieldValidation. By default, Kubernetes drops an unknown or
// duplicate field with a warning, so a Unit would run without an interlock that is indented too deep.
//
// A status and a stop keep that default, because a misspelled field must not keep a fault from being stored, or equipment from stopping.
// The parameter has no effect on protobuf, whose decoder skips unknown fields.
func defaultToStrict(r *http.Request, info *request.RequestInfo, body requestBody, codecs runtime.NegotiatedSerializer) error {
	chosen := r.URL.Query().Get(fieldValidationParameter) != ""
	if body.objectType == nil || chosen || info.Subresource == "status" || isStop(r, body, codecs) {
		return nil
	}
	// The library uses the first value of a parameter, so this one also replaces an empty one.
	r.URL.RawQuery = fieldValidationParameter + "=" + metav1.FieldValidationStrict + "&" + r.URL.RawQuery
	// Explain the usual mistake here. The library proposes no field, and quotes the whole object in its refusal of a patch.
	if err := manifest.FirstUnknownField(body.content, body.objectType); err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	return nil
}

// isStop reports whether a body is the command HOLD, STOP or ABORT. It uses the decoder of the handler, so that both read the same
// command from a body with duplicate fields.
func isStop(r *http.Request, body requestBody, codecs runtime.NegotiatedSerializer) bool {
	if body.objectType != reflect.TypeFor[physical.UnitCommand]() {
		return false
	}
	format, err := negotiation.NegotiateInputSerializer(r, false /* streaming */, codecs)
	if err != nil {
		return false
	}
	kind := physical.SchemeGroupVersion.WithKind("UnitCommand")
	decoded, _, err := format.Serializer.Decode(body.raw, &kind, &physical.UnitCommand{})
	command, isCommand := decoded.(*physical.UnitCommand)
	return err == nil && isCommand && command.Spec.Command.Stops()
}
