# PostgreSQL with one primary and two synchronous standbys. See docs/guides/replication.md.
# Replace the image with one that has PostgreSQL's programs and sh on its PATH, and 26 with the ID of its postgres user.
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {statefulset.kubernetes.io/pod-name: db-0}    # the primary
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {runAsUser: 26, fsGroup: 26}       # the image's postgres user
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
      containers:
        - name: postgres
          image: postgresql:15.20
          envFrom: [{secretRef: {name: db}}]
          env:
            - {name: PGDATA, value: /data/pg}
            - {name: PGUSER, value: postgres}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          command: [sh, -ec]
          args:
            - |
              if [ ! -d $PGDATA ]; then
                rm -rf /data/new
                if [ "$POD" = "$BOOTSTRAP" ]; then
                  echo "$PGPASSWORD" > /tmp/password
                  initdb -D /data/new -k -E UTF8 --auth-host scram-sha-256 --pwfile /tmp/password
                  echo "host all,replication all all scram-sha-256" >> /data/new/pg_hba.conf
                else
                  until pg_basebackup -h db -D /data/new -R -c fast; do sleep 2; done
                fi
                mv /data/new $PGDATA
              fi
              chmod 700 $PGDATA
              exec postgres -k /tmp -c listen_addresses='*' -c synchronous_standby_names='ANY 1 (*)' \
                -c wal_keep_size=1GB -c wal_sender_timeout=10s -c wal_receiver_timeout=10s
          readinessProbe: {exec: {command: [pg_isready, -h, /tmp]}, timeoutSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
