{{- $name := include "strongroom.name" . -}}
{{- $scheme := include "strongroom.scheme" . -}}
# Gives each pod its DNS name. Sealed nodes are not ready, but must reach each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-internal
  {{- include "strongroom.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "strongroom.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 8200, targetPort: api, appProtocol: {{ $scheme }}}
    - {name: cluster, port: 8201, targetPort: cluster, appProtocol: tcp}
---
# All unsealed nodes. Standbys forward requests to the active node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "strongroom.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "strongroom.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 8200, targetPort: api, appProtocol: {{ $scheme }}}
---
# Only the active node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-active
  {{- include "strongroom.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.activeService.annotations }}
spec:
  type: {{ .Values.activeService.type }}
  selector:
    {{- include "strongroom.selector" . | nindent 4 }}
    vault-active: "true"
  ports:
    - {name: api, port: 8200, targetPort: api, appProtocol: {{ $scheme }}}
