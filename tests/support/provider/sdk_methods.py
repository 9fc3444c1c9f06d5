"""Lists the methods of the provider's official SDK."""


def sdk_methods(resource, prefix=""):
    for name in dir(type(resource)):
        if not name.startswith(("_", "with_")):
            member = getattr(resource, name)
            if type(member).__module__.startswith("llama_cloud.resources"):
                yield from sdk_methods(member, f"{prefix}{name}.")
            elif prefix and callable(member):
                yield prefix + name, member
