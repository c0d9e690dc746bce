// Reads the endpoints of a mount from its OpenAPI document.

export interface Schema {
  $ref?: string;
  title?: string;
  type?: string;
  format?: string;
  description?: string;
  default?: unknown;
  enum?: unknown[];
  oneOf?: Schema[];
  items?: Schema;
  properties?: Record<string, Schema>;
  additionalProperties?: Schema | boolean;
  required?: string[];
  deprecated?: boolean;
  writeOnly?: boolean;
  /** The plugins of Vault mark their secrets with this. */
  "x-vault-displayAttrs"?: { sensitive?: boolean };
}

interface Parameter {
  name: string;
  description?: string;
  required?: boolean;
  schema?: Schema;
}

interface Body {
  content?: Record<string, { schema?: Schema }>;
}

interface OperationObject {
  parameters?: Parameter[];
  requestBody?: Body;
  responses?: Record<string, Body>;
}

interface PathObject extends Partial<Record<"get" | "post" | "patch" | "delete", OperationObject>> {
  description?: string;
  parameters?: Parameter[];
  "x-vault-sudo"?: boolean;
  "x-vault-unauthenticated"?: boolean;
  "x-vault-createSupported"?: boolean;
}

export interface OpenApi {
  paths: Record<string, PathObject>;
  components?: { schemas?: Record<string, Schema> };
}

/** A parameter of a request, or a member of a response. */
export interface Property {
  name: string;
  schema: Schema;
  isRequired: boolean;
  /** Forms never fold this field away. */
  isMain?: boolean;
  /** Loads the existing names that the field offers. */
  loadNames?(): Promise<string[]>;
}

export interface Operation {
  input: Property[];
  /** Missing if the response has no declared data, or is not JSON. */
  output: Property[] | undefined;
}

export type Verb = "read" | "list" | "write" | "patch" | "delete";

export interface Endpoint extends Partial<Record<Verb, Operation>> {
  /** Path below the mount, such as `keys/{name}`, without a slash at either end. */
  template: string;
  description: string;
  parameters: Property[];
  needsSudo: boolean;
  needsNoToken: boolean;
  /** Policies distinguish `create` from `update`. An update then keeps the fields that it omits. */
  distinguishesCreate: boolean;
}

/** Returns the endpoints of a document. A path and its list form are one endpoint. */
export function endpointsOf(document: OpenApi): Endpoint[] {
  const endpoints = new Map<string, Endpoint>();
  for (const [path, item] of Object.entries(document.paths)) {
    const template = path.replace(/^\/|\/$/g, "");
    const endpoint: Endpoint = endpoints.get(template) ?? {
      template,
      description: item.description ?? "",
      parameters: (item.parameters ?? []).map(fromParameter),
      needsSudo: item["x-vault-sudo"] === true,
      needsNoToken: item["x-vault-unauthenticated"] === true,
      distinguishesCreate: item["x-vault-createSupported"] === true,
    };
    const verbs = [
      [path.endsWith("/") ? "list" : "read", item.get],
      ["write", item.post],
      ["patch", item.patch],
      ["delete", item.delete],
    ] as const;
    for (const [verb, object] of verbs) {
      if (object) endpoint[verb] = operationOf(document, object);
    }
    endpoints.set(template, endpoint);
  }
  return [...endpoints.values()];
}

function operationOf(document: OpenApi, object: OperationObject): Operation {
  const query = (object.parameters ?? []).filter(({ name }) => name !== "list" && name !== "scan");
  return {
    input: propertiesOf(document, object.requestBody) ?? query.map(fromParameter),
    output: propertiesOf(document, object.responses?.["200"]),
  };
}

function propertiesOf(document: OpenApi, body: Body | undefined): Property[] | undefined {
  const reference = Object.values(body?.content ?? {})[0]?.schema;
  const name = reference?.$ref?.split("/").pop();
  const object = name === undefined ? reference : document.components?.schemas?.[name];
  if (!object) return undefined;
  return Object.entries(object.properties ?? {}).map(([name, schema]) => ({
    name,
    schema: schema["x-vault-displayAttrs"]?.sensitive ? { ...schema, writeOnly: true } : schema,
    isRequired: object.required?.includes(name) ?? false,
  }));
}

function fromParameter({ name, description = "", required = false, schema }: Parameter): Property {
  return { name, schema: { ...schema, description }, isRequired: required };
}

/** Reports whether a segment of a template is a parameter. */
export function isParameter(segment: string): boolean {
  return segment.startsWith("{");
}

/** Returns the path for a template. */
export function fill(template: string, value: (name: string) => string): string {
  return template.replace(/\{(\w+)\}/g, (_, name: string) => value(name));
}
