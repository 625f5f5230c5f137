// Checks Wherry's API with k8s.io/api and client-go. client_go.test.ts starts the servers and runs this program.
//
//	client_go codec URL            every field of every stable kind survives Wherry's decoders and encoders
//	client_go server URL EXAMPLES  every field that the API server accepts is returned; the token is in $TOKEN
//	client_go objects              print the fixture of src/api/http/codec/typed_objects.test.ts
//
// The first two print a JSON report.
package main

import (
	"encoding/json"
	"fmt"
	"os"

	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	aggregator "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
)

var mediaTypes = []string{runtime.ContentTypeJSON, runtime.ContentTypeProtobuf}

type report struct {
	// The number of scalar fields that were checked, by kind.
	Fields   map[string]int `json:"fields"`
	Problems []string       `json:"problems"`
}

func (r *report) problem(format string, args ...any) {
	r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func encode(object runtime.Object, mediaType string) []byte {
	info, _ := runtime.SerializerInfoForMediaType(scheme.Codecs.SupportedMediaTypes(), mediaType)
	return must(runtime.Encode(info.Serializer, object))
}

func decode(body []byte) (runtime.Object, error) {
	return runtime.Decode(scheme.Codecs.UniversalDeserializer(), body)
}

func main() {
	must(0, apiextensions.AddToScheme(scheme.Scheme))
	must(0, aggregator.AddToScheme(scheme.Scheme))
	result := &report{Fields: map[string]int{}, Problems: []string{}}
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "codec":
		checkCodecs(args[1], result)
	case len(args) == 3 && args[0] == "server":
		checkServer(args[1], args[2], result)
	case len(args) == 1 && args[0] == "objects":
		printObjects()
		return
	default:
		fmt.Fprintln(os.Stderr, "usage: client_go codec URL | server URL EXAMPLES | objects")
		os.Exit(2)
	}
	fmt.Println(string(must(json.Marshal(result))))
}
