package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
)

// example is a valid object. The API server of each example is at URL/Server, and already has the prerequisites.
type example struct {
	Server, Plural      string
	Namespaced          bool
	IsStored, HasStatus bool
	Object              tree
}

// serverOwned matches the fields that Kubernetes' API server overwrites too, as "KIND.PATH".
var serverOwned = regexp.MustCompile(strings.Join([]string{
	`^Binding\.`, // The response is a Status.
	`^CertificateSigningRequest\.spec\.(uid|username|groups|extra)`, // These describe the client.
	`^Secret\.stringData`,                   // Merged into data.
	`^Service\.spec\.sessionAffinityConfig`, // Cleared unless sessionAffinity is ClientIP.
}, "|"))

type resourceClient struct {
	example
	name    string
	gvk     schema.GroupVersionKind
	clients map[string]*rest.RESTClient
	result  *report
	// The fields that were accepted and returned in both encodings.
	returned map[string]bool
}

func checkServer(url, examplesFile string, result *report) {
	var examples []example
	must(0, json.Unmarshal(must(os.ReadFile(examplesFile)), &examples))
	for _, one := range examples {
		gvk := schema.FromAPIVersionAndKind(one.Object["apiVersion"].(string), one.Object["kind"].(string))
		version := gvk.GroupVersion()
		c := resourceClient{one, version.String() + " " + gvk.Kind, gvk, map[string]*rest.RESTClient{}, result, map[string]bool{}}
		for _, mediaType := range mediaTypes {
			config := rest.Config{Host: url + "/" + one.Server, APIPath: "/apis", BearerToken: os.Getenv("TOKEN"), QPS: -1}
			if gvk.Group == "" {
				config.APIPath = "/api"
			}
			config.Timeout, config.WarningHandler = time.Minute, rest.NoWarnings{}
			config.GroupVersion, config.NegotiatedSerializer = &version, scheme.Codecs.WithoutConversion()
			config.ContentType, config.AcceptContentTypes = mediaType, mediaType
			c.clients[mediaType] = must(rest.RESTClientFor(&config))
		}
		if err := c.check(); err != nil {
			result.problem("%s: %v", c.name, err)
		}
		result.Fields[c.name] = len(c.returned)
	}
}

func (c *resourceClient) request(verb, mediaType string) *rest.Request {
	return c.clients[mediaType].Verb(verb).NamespaceIfScoped("default", c.Namespaced).Resource(c.Plural)
}

func (c *resourceClient) check() error {
	full := treeOf(build(c.gvk, fill))
	status := full["status"]
	for _, field := range []string{"metadata", "status"} {
		delete(full, field)
	}
	delete(c.Object, "status")
	create := func(mediaType string) *rest.Request { return c.request("POST", mediaType) }
	if !c.accepts(create, c.Object) {
		return fmt.Errorf("the example is rejected")
	}
	c.explore(c.Object, full, func(object any) bool { return c.accepts(create, object.(tree)) })
	if !c.IsStored {
		return nil
	}

	created, err := create(runtime.ContentTypeProtobuf).Body(typed(c.Object)).Do(context.Background()).Get()
	if err != nil {
		return err
	}
	created.GetObjectKind().SetGroupVersionKind(c.gvk)
	name := must(meta.Accessor(created)).GetName()
	for _, mediaType := range mediaTypes {
		if err := c.checkReads(mediaType, name, created); err != nil {
			return fmt.Errorf("reading %s: %w", mediaType, err)
		}
	}
	if c.HasStatus {
		update := func(mediaType string) *rest.Request {
			return c.request("PUT", mediaType).Name(name).SubResource("status")
		}
		stored := treeOf(created)
		delete(stored["metadata"].(tree), "managedFields")
		c.explore(stored, tree{"status": status}, func(object any) bool { return c.accepts(update, object.(tree)) })
	}
	return nil
}

// checkReads checks that get, list and watch return the object that create returned.
func (c *resourceClient) checkReads(mediaType, name string, created runtime.Object) error {
	ctx := context.Background()
	selected := func() *rest.Request { return c.request("GET", mediaType).Param("fieldSelector", "metadata.name="+name) }
	single, err := c.request("GET", mediaType).Name(name).Do(ctx).Get()
	if err != nil {
		return err
	}
	list, err := selected().Do(ctx).Get()
	if err != nil {
		return err
	}
	watcher, err := selected().Param("watch", "true").Watch(ctx)
	if err != nil {
		return err
	}
	defer watcher.Stop()
	read := append(must(meta.ExtractList(list)), single, (<-watcher.ResultChan()).Object)
	if len(read) != 3 || read[2] == nil {
		return fmt.Errorf("the list or the watch lacks the object")
	}
	for _, object := range read {
		object.GetObjectKind().SetGroupVersionKind(c.gvk)
		if paths := missing(treeOf(created), treeOf(object), ""); len(paths) > 0 {
			return fmt.Errorf("%v differ from the created object", paths)
		}
	}
	return nil
}

func typed(object tree) runtime.Object {
	return must(decode(must(json.Marshal(object))))
}

// accepts sends the object as a dry run in both encodings. If it is valid, each field must be returned or be named in
// a warning that it is ignored.
func (c *resourceClient) accepts(request func(mediaType string) *rest.Request, object tree) bool {
	for index, mediaType := range []string{runtime.ContentTypeProtobuf, runtime.ContentTypeJSON} {
		response := request(mediaType).Param("dryRun", "All").Body(typed(object)).Do(context.Background())
		returned, err := response.Get()
		if err != nil {
			isRejected := apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) || apierrors.IsForbidden(err)
			if !isRejected || index > 0 {
				c.result.problem("%s, %s: %v", c.name, mediaType, err)
			}
			return false
		}
		returned.GetObjectKind().SetGroupVersionKind(c.gvk)
		lost := missing(object, treeOf(returned), "")
		for _, path := range scalars(object, "") {
			isWarned := false
			for _, warning := range response.Warnings() {
				field, _, isIgnored := strings.Cut(warning.Text, " is ignored: its feature gate")
				isWarned = isWarned || isIgnored && strings.HasPrefix(path, "."+field)
			}
			if !slices.Contains(lost, path) {
				c.returned[path] = true
			} else if problem := c.name + ": " + path + " is accepted and lost"; !isWarned &&
				!serverOwned.MatchString(c.gvk.Kind+path) && !slices.Contains(c.result.Problems, problem) {
				c.result.problem("%s", problem)
			}
		}
	}
	return true
}

// explore adds the fields of `full` to `base`, as far as `try` accepts them. A rejected struct is tried field by field.
// Accepted scalars stay for the later attempts, because they are often required. Structs do not, because they often
// exclude each other.
func (c *resourceClient) explore(base, full any, try func(any) bool) {
	switch full := full.(type) {
	case []any:
		items, _ := base.([]any)
		if len(items) == 0 {
			items = []any{nil}
		}
		c.explore(items[0], full[0], func(item any) bool { return try(append([]any{item}, items[1:]...)) })
	case tree:
		if base == nil && try(full) {
			return
		}
		current := tree{}
		if present, ok := base.(tree); ok {
			current = maps.Clone(present)
		}
		with := func(key string, value any) tree {
			changed := maps.Clone(current)
			changed[key] = value
			return changed
		}
		// The name is first, because it is required in most structs.
		keys := append([]string{"name"}, slices.Sorted(maps.Keys(full))...)
		for _, key := range keys {
			if value := full[key]; isScalar(value) && isZero(current[key]) && try(with(key, value)) {
				current[key] = value
			}
		}
		for _, key := range keys[1:] {
			// Pods cover the pod template, which would otherwise take most of the time again in each workload.
			if !isScalar(full[key]) && (key != "template" || c.gvk.Kind == "PodTemplate") {
				c.explore(current[key], full[key], func(value any) bool { return try(with(key, value)) })
			}
		}
	case nil:
	default:
		if base == nil {
			try(full)
		}
	}
}

func isScalar(value any) bool {
	switch value.(type) {
	case tree, []any, nil:
		return false
	}
	return true
}

func isZero(value any) bool {
	return value == nil || value == "" || value == 0.0 || value == false
}
