"""Draw known text in five languages as pictures of pages, and degrade them as a camera does."""

import io
import random
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from PIL import Image, ImageChops, ImageDraw, ImageFilter, ImageFont

PACKAGES: Final = (
    *("tesseract-ocr", "tesseract-ocr-deu", "tesseract-ocr-fra", "tesseract-ocr-rus", "tesseract-ocr-chi-sim"),
    *("fonts-liberation2", "fonts-dejavu-core", "fonts-noto-cjk"),
)
"""The Debian packages of the program, its data and the fonts."""
_FONTS: Final = ("LiberationSans-Regular.ttf", "LiberationSerif-Regular.ttf", "DejaVuSerif.ttf", "DejaVuSans.ttf")
_CHINESE_FONTS: Final = ("NotoSansCJK-Regular.ttc", "NotoSerifCJK-Regular.ttc")
_SIMPLIFIED_CHINESE_FACE: Final = 2
_SENTENCES_PER_PAGE: Final = 6

TEXTS: Final = {
    "eng": """The water supply will be shut off on 14 March from nine until noon.
        Please fill some bottles the evening before, and keep all taps closed.
        The repair costs 1,280.50 in total and is paid by the owner of the building.
        Our library opens late on Thursdays, and returns can be left at the side door.
        Invoice 2047 was sent twice by mistake; only the second copy is valid.
        Visitors must sign in at the front desk and wear a badge at all times.
        The committee met for three hours without reaching an agreement on the budget.
        Heavy snow closed the mountain road, so deliveries may take a week longer.
        Keep this receipt, because the guarantee is void without proof of purchase.
        Children under twelve travel free when an adult comes with them.""",
    "deu": """Die Wasserversorgung wird am 14. März von neun bis zwölf Uhr unterbrochen.
        Bitte füllen Sie am Vorabend einige Flaschen und schließen Sie alle Hähne.
        Die Kosten für die Reparatur betragen 1.280,50 Euro und trägt der Eigentümer.
        Unsere Bücherei ist donnerstags länger geöffnet, auch während der Ferien.
        Die Rechnung 2047 wurde versehentlich doppelt verschickt; gültig ist die zweite.
        Gäste müssen sich am Empfang anmelden und ihren Ausweis sichtbar tragen.
        Der Ausschuss tagte drei Stunden, ohne sich über den Haushalt zu einigen.
        Wegen starker Schneefälle ist die Straße über den Pass vorläufig gesperrt.
        Bewahren Sie diesen Beleg auf, denn ohne ihn erlischt die Gewährleistung.
        Kinder unter zwölf Jahren fahren in Begleitung eines Erwachsenen kostenlos.""",
    "fra": """L'eau sera coupée le 14 mars de neuf heures à midi dans tout l'immeuble.
        Veuillez remplir quelques bouteilles la veille et fermer tous les robinets.
        La réparation coûte 1280,50 euros et reste à la charge du propriétaire.
        Notre bibliothèque ferme plus tard le jeudi, même pendant les congés d'été.
        La facture 2047 a été envoyée deux fois par erreur, et seule la seconde est valable.
        Les visiteurs doivent se présenter à l'accueil et porter un badge.
        Le comité a siégé trois heures sans parvenir à un accord sur le budget.
        La route du col est fermée à cause de la neige, ce qui retarde les livraisons.
        Conservez ce reçu, car la garantie ne vaut pas sans preuve d'achat.
        Les enfants de moins de douze ans voyagent gratuitement avec un adulte.""",
    "rus": """Водоснабжение будет отключено 14 марта с девяти часов до полудня.
        Просим заранее набрать воду и держать все краны закрытыми.
        Ремонт стоит 1280 рублей и оплачивается собственником здания.
        По четвергам наша библиотека работает дольше, даже во время каникул.
        Счет 2047 был по ошибке отправлен дважды; действителен только второй.
        Посетители должны отметиться у входа и всегда носить пропуск.
        Комиссия заседала три часа, но так и не договорилась о бюджете.
        Из-за сильного снегопада горная дорога закрыта, и поставки задержатся.
        Сохраните этот чек, потому что без него гарантия недействительна.
        Дети младше двенадцати лет ездят бесплатно в сопровождении взрослых.""",
    "chi_sim": """本楼将于三月十四日上午九点至十二点停水。
        请各位住户提前做好储水准备，并关好所有水龙头。
        维修费用共计1280元，全部由业主承担。
        图书馆每周四延长开放时间，假期也照常服务。
        第2047号发票被重复寄出，请以第二份为准。
        来访人员必须在前台登记，并随身携带证件。
        委员会开了三个小时的会，仍然没有就预算达成一致。
        由于连日大雪，山区道路已经封闭，送货可能推迟一周。
        请妥善保管这张收据，没有购买凭证将无法保修。
        十二岁以下的儿童在成人陪同下可以免费乘车。""",
}
"""By Tesseract's name of the language. Each line is a sentence."""


@dataclass(frozen=True)
class Page:
    """A PNG file with the text that it shows."""

    text: str
    content: bytes


def draw_text(lines: list[str], font: ImageFont.FreeTypeFont) -> Image.Image:
    """Return a grey picture of the lines, with a margin."""
    size = round(font.size)
    width = round(max(map(font.getlength, lines))) + 6 * size
    pitch = round(1.5 * size)
    picture = Image.new("L", (width, pitch * len(lines) + 6 * size), 245)
    for index, line in enumerate(lines):
        ImageDraw.Draw(picture).text((3 * size, 3 * size + index * pitch), line, font=font, fill=20)
    return picture


def tilt(picture: Image.Image, strength: float, chance: random.Random) -> Image.Image:
    """Turn it by 1 to 12 degrees, either way."""
    degrees = chance.choice((-1, 1)) * (1 + 11 * strength)
    return picture.rotate(degrees, Image.Resampling.BICUBIC, expand=True, fillcolor=245)


def shadow(picture: Image.Image, strength: float, chance: random.Random) -> Image.Image:
    """Take 30% to 80% of the light from one side of a slanted edge."""
    light = Image.new("L", picture.size, 255)
    width, height = picture.size
    top, bottom = (width * chance.uniform(0.2, 0.8) for _ in range(2))
    level = round(255 * (0.7 - 0.5 * strength))
    ImageDraw.Draw(light).polygon([(top, 0), (width, 0), (width, height), (bottom, height)], fill=level)
    return ImageChops.multiply(picture, light.filter(ImageFilter.GaussianBlur(chance.uniform(4, 40))))


def blur(picture: Image.Image, strength: float, chance: random.Random) -> Image.Image:
    """Blur it with a radius of 1 to 4 pixels."""
    return picture.filter(ImageFilter.GaussianBlur(1 + 3 * strength))


def noise(picture: Image.Image, strength: float, chance: random.Random) -> Image.Image:
    """Add grain of up to 15 to 75 grey levels either way, and compress it as a JPEG of quality 30 to 5."""
    reach = 15 + 60 * strength
    grain = Image.frombytes("L", picture.size, chance.randbytes(picture.width * picture.height))
    grain = grain.point(lambda level: round(level * 2 * reach / 255))
    output = io.BytesIO()
    ImageChops.add(picture, grain, offset=-round(reach)).save(output, "JPEG", quality=round(30 - 25 * strength))
    return Image.open(output)


def all_four(picture: Image.Image, strength: float, chance: random.Random) -> Image.Image:
    """Apply every degradation, each at up to half its strength."""
    for degrade in (tilt, shadow, blur, noise):
        picture = degrade(picture, strength / 2, chance)
    return picture


CLEAN: Final = "Clean"
DEGRADATIONS: Final[Mapping[str, Callable[[Image.Image, float, random.Random], Image.Image]]] = {
    CLEAN: lambda picture, strength, chance: picture,
    "Tilt": tilt,
    "Shadow": shadow,
    "Blur": blur,
    "JPEG noise": noise,
    "All four": all_four,
}


def make_page(language: str, degradation: str, strength: float, seed: str) -> Page:
    """Draw some sentences in a font and size that follow from `seed`, and degrade them with a strength of 0 to 1."""
    chance = random.Random(f"{seed} {language} {degradation} {strength}")
    lines = chance.sample(re.split(r"\n +", TEXTS[language]), _SENTENCES_PER_PAGE)
    size = chance.randint(22, 42)
    if language == "chi_sim":
        font = ImageFont.truetype(chance.choice(_CHINESE_FONTS), size, index=_SIMPLIFIED_CHINESE_FACE)
    else:
        font = ImageFont.truetype(chance.choice(_FONTS), size)
    output = io.BytesIO()
    DEGRADATIONS[degradation](draw_text(lines, font), strength, chance).save(output, "PNG", compress_level=1)
    return Page("\n".join(lines), output.getvalue())
