apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: boats.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { plural: boats, singular: boat, kind: Boat, listKind: BoatList, shortNames: [bt] }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [oars]
              properties:
                oars: { type: integer, minimum: 1 }
                crew: { type: array, items: { type: string } }
status:
  acceptedNames: { plural: boats, singular: boat, kind: Boat, listKind: BoatList }
  conditions: [{ type: NamesAccepted, status: "True", reason: NoConflicts, message: no conflicts found }]
  storedVersions: [v1]
