package main

import (
	"encoding/json"
	"fmt"
	"reflect"
	"sort"
	"strings"
	"time"

	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes/scheme"
)

// customValues creates the values of types that have a custom JSON encoding.
var customValues = map[reflect.Type]func() any{
	reflect.TypeFor[metav1.Time]():          func() any { return metav1.Unix(1767323045, 0) },
	reflect.TypeFor[metav1.MicroTime]():     func() any { return metav1.NewMicroTime(time.Unix(1767323045, 1000)) },
	reflect.TypeFor[metav1.Duration]():      func() any { return metav1.Duration{Duration: 90 * time.Second} },
	reflect.TypeFor[resource.Quantity]():    func() any { return resource.MustParse("100m") },
	reflect.TypeFor[intstr.IntOrString]():   func() any { return intstr.FromInt32(8080) },
	reflect.TypeFor[metav1.FieldsV1]():      func() any { return metav1.FieldsV1{Raw: []byte(`{"f:a":{}}`)} },
	reflect.TypeFor[runtime.RawExtension](): func() any { return runtime.RawExtension{Raw: []byte(`{"a":[1]}`)} },
	reflect.TypeFor[apiextensions.JSON]():   func() any { return apiextensions.JSON{Raw: []byte(`{"a":[1]}`)} },
}

// fill gives every field a non-zero value. `enclosing` holds the enclosing types, so that a recursive type stops.
func fill(v reflect.Value, enclosing []reflect.Type) {
	if make, ok := customValues[v.Type()]; ok {
		v.Set(reflect.ValueOf(make()))
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		for _, t := range enclosing {
			if t == v.Type().Elem() {
				return
			}
		}
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), enclosing)
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if field.Type == reflect.TypeFor[metav1.TypeMeta]() || !field.IsExported() {
				continue
			}
			fill(v.Field(i), append(enclosing, v.Type()))
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes([]byte("ab"))
			return
		}
		for _, t := range enclosing {
			if t == v.Type().Elem() {
				return
			}
		}
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), enclosing)
	case reflect.Map:
		for _, t := range enclosing {
			if t == v.Type().Elem() {
				return
			}
		}
		v.Set(reflect.MakeMap(v.Type()))
		value := reflect.New(v.Type().Elem()).Elem()
		fill(value, enclosing)
		v.SetMapIndex(reflect.ValueOf("k").Convert(v.Type().Key()), value)
	case reflect.String:
		v.SetString("s")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint8:
		v.SetInt(7)
	case reflect.Float64:
		v.SetFloat(0.5)
	case reflect.Interface:
	default:
		panic(v.Type())
	}
}

// zeroes allocates every struct and one item of each list of structs, and leaves all scalars at zero.
func zeroes(v reflect.Value, enclosing []reflect.Type) {
	if _, ok := customValues[v.Type()]; ok {
		return
	}
	for _, t := range enclosing {
		if t == v.Type() {
			return
		}
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if field.IsExported() && field.Type != reflect.TypeFor[metav1.TypeMeta]() {
				zeroes(v.Field(i), append(enclosing, v.Type()))
			}
		}
	case reflect.Pointer:
		elem := v.Type().Elem()
		_, special := customValues[elem]
		if elem.Kind() == reflect.Struct && !special {
			for _, t := range enclosing {
				if t == elem {
					return
				}
			}
			v.Set(reflect.New(elem))
			zeroes(v.Elem(), enclosing)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Struct {
			for _, t := range enclosing {
				if t == v.Type().Elem() {
					return
				}
			}
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			zeroes(v.Index(0), enclosing)
		}
	}
}

var neverSent = map[string]bool{
	"List": true, "ConversionReview": true, "PodStatusResult": true, "RangeAllocation": true, "SerializedReference": true,
	"WatchEvent": true,
}

// stableKinds returns every kind of a stable API version that a client can send, in a fixed order.
func stableKinds() []schema.GroupVersionKind {
	var kinds []schema.GroupVersionKind
	for gvk := range scheme.Scheme.AllKnownTypes() {
		isStable := !strings.Contains(gvk.Version, "alpha") && !strings.Contains(gvk.Version, "beta")
		// Wherry also serves this beta version.
		isServedBeta := gvk.Version == "v1beta1" && strings.HasPrefix(gvk.Kind, "MutatingAdmissionPolicy")
		isOptions := strings.HasSuffix(gvk.Kind, "Options") && (gvk.Kind != "DeleteOptions" || gvk.Group != "")
		isDiscovery := strings.HasPrefix(gvk.Kind, "API") && gvk.Kind != "APIService"
		isSent := !isOptions && !isDiscovery && !neverSent[gvk.Kind] && !strings.HasSuffix(gvk.Kind, "List")
		if isSent && gvk.Version != runtime.APIVersionInternal && (isStable || isServedBeta) {
			kinds = append(kinds, gvk)
		}
	}
	sort.Slice(kinds, func(i, j int) bool { return kinds[i].String() < kinds[j].String() })
	return kinds
}

// build returns an object of the kind, after `fill` or `zeroes` has set its fields.
func build(gvk schema.GroupVersionKind, set func(reflect.Value, []reflect.Type)) runtime.Object {
	object := must(scheme.Scheme.New(gvk))
	set(reflect.ValueOf(object).Elem(), nil)
	object.GetObjectKind().SetGroupVersionKind(gvk)
	return object
}

// printObjects prints each kind twice, full and empty, in both encodings. It ends with a CRD that has a real schema.
func printObjects() {
	var objects []runtime.Object
	for _, gvk := range stableKinds() {
		objects = append(objects, build(gvk, fill), build(gvk, zeroes))
	}
	var encoded []map[string]any
	for _, object := range append(objects, must(decode([]byte(boats)))) {
		encoded = append(encoded, map[string]any{"protobuf": encode(object, runtime.ContentTypeProtobuf), "json": object})
	}
	fmt.Println(string(must(json.Marshal(encoded))))
}

const boats = `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"boats.example.com"},"spec":{"group":"example.com","names":{"kind":"Boat","plural":"boats"},"scope":"Namespaced","versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object","properties":{"spec":{"type":"object","required":["oars"],"additionalProperties":false,"properties":{"oars":{"type":"integer","minimum":0,"default":2,"enum":[2,4]},"crew":{"type":"array","items":{"type":"string","maxLength":5}},"cargo":{"type":"object","additionalProperties":{"type":"object","x-kubernetes-preserve-unknown-fields":true}},"any":{"additionalProperties":true}},"dependencies":{"crew":["oars"],"cargo":{"type":"object"}}}}}}}]}}`
