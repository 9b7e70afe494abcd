"""The command line of kcat."""


def kcat(host: str, settings: dict[str, str], port: int = 9092) -> list[str]:
    return ["kcat", "-b", f"{host}:{port}", *(f"-X{key}={value}" for key, value in settings.items())]
