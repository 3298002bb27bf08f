# Three nodes of LogLog: kubectl apply --filename deploy/kubernetes.yaml
# Set the image, the storage and the resources to what you have. See docs/operations/deployment.md.
---
apiVersion: v1
kind: Service
metadata:
  name: loglog
  labels: { app: loglog }
spec:
  selector: { app: loglog }
  # Every pod has a name of its own, such as loglog-0.loglog.default.svc.cluster.local.
  # The nodes need it before they are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - { name: clients, port: 7600 }
    - { name: nodes, port: 7601 }
    - { name: http, port: 7690 }
---
# While machines are drained, a majority goes on.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: loglog
  labels: { app: loglog }
spec:
  selector:
    matchLabels: { app: loglog }
  maxUnavailable: 1
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: loglog
  labels: { app: loglog }
spec:
  serviceName: loglog
  # Further pods add capacity for named logs. Add each with `loglog members add`; drain and remove it before scaling in.
  replicas: 3
  selector:
    matchLabels: { app: loglog }
  # A new cluster begins once all nodes have found each other, so none can wait for the one before it.
  podManagementPolicy: Parallel
  # A rolling update would stop a second pod while one is not ready, and the disruption budget does not apply to it.
  # After a change, delete the pods one at a time; see docs/operations/deployment.md.
  updateStrategy: { type: OnDelete }
  template:
    metadata:
      labels: { app: loglog }
    spec:
      # Two nodes on one machine would fail together.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: loglog }
      # A node hands over leadership and stops within 5 s.
      terminationGracePeriodSeconds: 15
      automountServiceAccountToken: false
      # Variables for the service would look like settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: loglog
          image: loglog:0.14.0
          # The first three pods bootstrap the cluster, and the others join it as learners. A joining node must listen on
          # an address that its peers can reach. An empty variable counts as unset.
          command:
            - sh
            - -c
            - |
              case $LOGLOG_ID in
                *-[012]) ;;
                *) export LOGLOG_PEERS= LOGLOG_JOIN="$JOIN" LOGLOG_PEER_LISTEN="`hostname -f`:7601" ;;
              esac
              exec loglog serve
          env:
            - name: LOGLOG_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # With a short name, the lookup of a missing pod would leave the cluster.
            # Change cluster.local if your cluster has another domain.
            - name: DOMAIN
              value: loglog.$(NAMESPACE).svc.cluster.local
            - name: LOGLOG_CLUSTER_NAME
              value: loglog
            # All interfaces, with IPv4, IPv6 or both.
            - name: LOGLOG_LISTEN
              value: '[::]:7600'
            - name: LOGLOG_ADVERTISE
              value: $(LOGLOG_ID).$(DOMAIN):7600
            # For commands in the pod: kubectl exec loglog-0 -- loglog status
            - name: LOGLOG_CLUSTER
              value: $(LOGLOG_ADVERTISE)
            - name: LOGLOG_PEER_LISTEN
              value: '[::]:7601'
            - name: LOGLOG_PEERS
              value: loglog-0=loglog-0.$(DOMAIN):7601,loglog-1=loglog-1.$(DOMAIN):7601,loglog-2=loglog-2.$(DOMAIN):7601
            - name: JOIN
              value: loglog-0.$(DOMAIN):7601,loglog-1.$(DOMAIN):7601,loglog-2.$(DOMAIN):7601
            - name: LOGLOG_HTTP
              value: '[::]:7690'
            - name: LOGLOG_TLS_CERT
              value: /etc/loglog/cert.pem
            - name: LOGLOG_TLS_KEY
              value: /etc/loglog/key.pem
            - name: LOGLOG_TLS_CA
              value: /etc/loglog/ca.pem
          ports:
            - { name: clients, containerPort: 7600 }
            - { name: nodes, containerPort: 7601 }
            - { name: http, containerPort: 7690 }
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          # A node needs a limit of at least 320 MiB, and has smaller caches below 768 MiB.
          resources:
            requests: { cpu: 500m, memory: 768Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/loglog }
            # Kubernetes replaces the files when the secret changes, and the nodes read them again.
            - { name: tls, mountPath: /etc/loglog, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: loglog-tls, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
