resource "juju_application" "etcd" {
  name       = var.app_name
  model_uuid = var.model_uuid

  charm {
    name     = var.charm_name
    base     = var.base
    channel  = var.channel
    revision = var.revision
  }

  config             = var.config
  constraints        = var.constraints
  endpoint_bindings  = length(var.endpoint_bindings) > 0 ? var.endpoint_bindings : null
  resources          = var.resources
  storage_directives = var.storage_directives

  # The provider refuses the two together.
  machines = length(var.machines) > 0 ? var.machines : null
  units    = length(var.machines) > 0 ? null : var.units

  dynamic "expose" {
    for_each = var.expose[*]

    content {
      cidrs     = expose.value.cidrs
      endpoints = expose.value.endpoints
      spaces    = expose.value.spaces
    }
  }

  # The provider applies some changes, such as other constraints, by replacing the application, which loses all of etcd's data.
  lifecycle {
    prevent_destroy = true
  }
}

resource "juju_offer" "etcd" {
  for_each = var.offered_endpoints

  name             = "${var.app_name}-${each.key}"
  model_uuid       = var.model_uuid
  application_name = juju_application.etcd.name
  endpoints        = [each.key]
}
