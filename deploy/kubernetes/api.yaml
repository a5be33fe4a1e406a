# Three Tern nodes that ask the API server of Kubernetes for each other. They need services.yaml and
# the secret `tern`; see docs/operate/kubernetes.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tern
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tern
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  # The nodes ask for Endpoints if they get no EndpointSlices.
  - apiGroups: [""]
    resources: [endpoints]
    resourceNames: [tern-nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tern
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tern}
subjects:
  - {kind: ServiceAccount, name: tern}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tern
spec:
  replicas: 3
  serviceName: tern-nodes
  # By default the second pod starts when the first is ready, but one node of three is never ready.
  podManagementPolicy: Parallel
  # A rolling update of parallel pods deletes a healthy pod while another one is down, and does not
  # ask the disruption budget. rollout.sh replaces the pods instead. The null removes the default of
  # an existing StatefulSet, which Kubernetes refuses beside OnDelete.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels:
      app.kubernetes.io/name: tern
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tern
    spec:
      serviceAccountName: tern
      # Kubernetes would describe the services in variables that begin with TERN_, as settings do.
      enableServiceLinks: false
      # Covers the 20 seconds of preStop, and up to 25 seconds in which the node drains.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        # A new volume belongs to root. The group lets the node make its data folder there.
        fsGroup: 10001
        # By default each mount makes all files readable for the group, and Tern refuses such keys.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: tern
      containers:
        - name: tern
          image: tern:0.5.0
          env:
            - name: TERN_REGION
              value: EU868
            - name: CLUSTER_COOKIE
              valueFrom:
                secretKeyRef: {name: tern, key: cookie}
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            # A new pod has a new address and the old name. If its volume is lost, the name lets it
            # take its former place in the cluster.
            - name: NODE_NAME
              value: tern@$(POD_NAME)
            - name: NODE_HOST
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            # The same number as `replicas`.
            - name: TERN_CLUSTER__EXPECT
              value: "3"
            - name: TERN_CLUSTER__DISCOVERY
              value: k8s
            - name: TERN_CLUSTER__K8S__SERVICE_NAME
              value: tern-nodes
          ports:
            - {name: gateways, containerPort: 1700, protocol: UDP}
            - {name: mqtt, containerPort: 1883}
            - {name: http, containerPort: 8080}
            - {name: peers, containerPort: 6900}
          # After a crash the node checks its storage before it answers. It gets ten minutes.
          startupProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # This path does not depend on other nodes. A restart would not bring a majority back.
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          # kube-proxy drops the datagrams for a pod as soon as its node drains and is not ready. So
          # the node stays ready until the load balancer has turned to other machines.
          lifecycle:
            preStop:
              sleep: {seconds: 20}
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/tern}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
