apiVersion: events.k8s.io/v1
kind: Event
metadata:
  name: web.17a
eventTime: "2026-11-23T21:00:00.000000Z"
series:
  count: 2
  lastObservedTime: "2026-11-23T21:01:00.000000Z"
reportingController: example.com/greeter
reportingInstance: greeter-1
action: Greet
reason: Greeting
regarding:
  kind: Pod
  namespace: default
  name: web
related:
  kind: Node
  name: n1
note: hello
type: Normal
