# Three replicas of an application that calls `open`, each with an embedded node. See docs/guide/three-hosts.md#containers.
# Set the image, the command, the port, the storage and the resources to its needs.
---
apiVersion: v1
kind: Service
metadata:
  name: app
  labels: { app: app }
spec:
  selector: { app: app }
  # Every pod has a name of its own, such as app-0.app.default.svc.cluster.local.
  # The nodes need it before they are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - { name: nodes, port: 7601 }
    - { name: clients, port: 7609 }
    - { name: probes, port: 7690 }
---
# For the application's own traffic, which reaches only ready pods.
apiVersion: v1
kind: Service
metadata:
  name: app-web
  labels: { app: app }
spec:
  selector: { app: app }
  ports:
    - { name: web, port: 80, targetPort: web }
---
# While machines are drained, a majority keeps running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: app
  labels: { app: app }
spec:
  selector:
    matchLabels: { app: app }
  maxUnavailable: 1
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: app
  labels: { app: app }
spec:
  serviceName: app
  # One for each name in LOGLOG_PEERS. For more capacity, add a Deployment whose pods are clients.
  replicas: 3
  selector:
    matchLabels: { app: app }
  # `open` waits until all nodes have found each other, so no pod can wait for the one before it.
  podManagementPolicy: Parallel
  # A rolling update would stop a second pod while one is not ready, and the disruption budget does not apply to it.
  # After a change, delete the pods one at a time; see docs/guide/three-hosts.md#containers.
  updateStrategy: { type: OnDelete }
  template:
    metadata:
      labels: { app: app }
    spec:
      # Two nodes on one machine would fail together.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: app }
      # Running jobs get 30 s to finish.
      terminationGracePeriodSeconds: 40
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: app
          image: app:1.0.0
          command: [node, app.mjs]
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # With a short name such as app-2.app, the lookup of a missing pod would go to public DNS.
            # Change cluster.local if your cluster has another domain.
            - name: DOMAIN
              value: app.$(NAMESPACE).svc.cluster.local
            - name: LOGLOG_PEERS
              value: app-0.$(DOMAIN),app-1.$(DOMAIN),app-2.$(DOMAIN)
            - name: LOGLOG_SECRET
              valueFrom: { secretKeyRef: { name: app-loglog, key: secret } }
            - name: LOGLOG_DATA
              value: /var/lib/loglog
            - name: LOGLOG_HTTP
              value: '[::]:7690'
          ports:
            - { name: web, containerPort: 3000 }
            - { name: nodes, containerPort: 7601 }
            - { name: clients, containerPort: 7609 }
            - { name: probes, containerPort: 7690 }
          # The application listens once `open` has resolved. The other probes begin after that.
          startupProbe:
            tcpSocket: { port: web }
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /livez, port: probes, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: probes, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          # A small application and its node use up to 550 MiB of this, and need at least 320 MiB.
          resources:
            requests: { cpu: 500m, memory: 768Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/loglog }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
