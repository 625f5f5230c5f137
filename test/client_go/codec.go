package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
)

// checkCodecs sends a full object of each kind to a server that decodes, type-checks and encodes it. It uses all four
// combinations of JSON and protobuf.
func checkCodecs(url string, result *report) {
	objects := []runtime.Object{must(decode([]byte(boats)))}
	for _, gvk := range stableKinds() {
		objects = append(objects, build(gvk, fill))
	}
	for _, object := range objects {
		gvk := object.GetObjectKind().GroupVersionKind()
		name := gvk.GroupVersion().String() + " " + gvk.Kind
		sent := treeOf(object)
		result.Fields[name] = len(scalars(sent, ""))
		for _, from := range mediaTypes {
			for _, to := range mediaTypes {
				returned, err := echo(url, object, from, to)
				if err != nil {
					result.problem("%s, %s to %s: %v", name, from, to, err)
					continue
				}
				got := treeOf(returned)
				for _, path := range append(missing(sent, got, ""), missing(got, sent, "")...) {
					result.problem("%s, %s to %s: %s differs", name, from, to, path)
				}
			}
		}
	}
}

func echo(url string, object runtime.Object, from, to string) (runtime.Object, error) {
	request := must(http.NewRequest("POST", url, bytes.NewReader(encode(object, from))))
	request.Header.Set("Content-Type", from)
	request.Header.Set("Accept", to)
	response := must((&http.Client{Timeout: time.Minute}).Do(request))
	defer response.Body.Close()
	body := must(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", response.Status, body)
	}
	return decode(body)
}
