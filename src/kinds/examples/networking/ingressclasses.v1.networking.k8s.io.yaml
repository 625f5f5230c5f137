apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: { name: proxy }
spec: { controller: example.com/proxy, parameters: { apiGroup: example.com, kind: Settings, name: usual } }
