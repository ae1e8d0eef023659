//! Draw lists: marks with a shape, colour tokens and text, and their hit geometry. Pure data, computed and tested
//! natively, with no colour values and no rasterisation.

/// A point on a canvas, in CSS pixels from the top left corner.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Point {
    /// To the right.
    pub(crate) x: f64,
    /// Downwards.
    pub(crate) y: f64,
}

impl Point {
    /// Creates a point.
    #[must_use]
    pub(crate) const fn new(x: f64, y: f64) -> Self {
        Self { x, y }
    }

    /// Interpolates towards `other`, with `share` from 0 to 1.
    #[must_use]
    pub(crate) fn towards(self, other: Self, share: f64) -> Self {
        Self::new(self.x + (other.x - self.x) * share, self.y + (other.y - self.y) * share)
    }

    /// Returns the distance to `other`.
    #[must_use]
    pub(crate) fn distance(self, other: Self) -> f64 {
        (other.x - self.x).hypot(other.y - self.y)
    }

    /// Returns the point `by` pixels away in the direction of `other`.
    #[must_use]
    pub(crate) fn step_towards(self, other: Self, by: f64) -> Self {
        let distance = self.distance(other);
        if distance == 0.0 { self } else { self.towards(other, by / distance) }
    }

    /// Returns the point `radius` away at `angle` radians, clockwise from the top.
    #[must_use]
    pub(crate) fn around(self, radius: f64, angle: f64) -> Self {
        Self::new(self.x + radius * angle.sin(), self.y - radius * angle.cos())
    }

    /// Returns the direction of `other`, in radians clockwise from the top.
    pub(crate) fn angle_to(self, other: Self) -> f64 {
        (other.x - self.x).atan2(self.y - other.y)
    }

    /// Returns the distance to a line segment.
    #[must_use]
    pub(crate) fn distance_to_line(self, from: Self, to: Self) -> f64 {
        let length_squared = (to.x - from.x).powi(2) + (to.y - from.y).powi(2);
        if length_squared == 0.0 {
            return self.distance(from);
        }
        let along = ((self.x - from.x) * (to.x - from.x) + (self.y - from.y) * (to.y - from.y)) / length_squared;
        self.distance(from.towards(to, along.clamp(0.0, 1.0)))
    }
}

/// Declares `Token` from one list of its variants and their CSS custom properties.
macro_rules! tokens {
    ($($(#[$doc:meta])* $name:ident = $property:literal,)*) => {
        /// A semantic colour. The style sheet defines its value for each theme.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Token {
            $($(#[$doc])* $name,)*
            /// The colour of a value or a term, by its index in their palette.
            Tint(u8),
            /// The colour of an owner on the ring, by its index in their palette.
            Member(u8),
            /// Text on that colour.
            OnMember(u8),
        }

        impl Token {
            /// Every token without an index.
            pub(crate) const ALL: [Self; 22] = [$(Self::$name),*];

            /// Returns the CSS custom property that holds the colour.
            #[must_use]
            pub const fn property(self) -> &'static str {
                match self {
                    $(Self::$name => $property,)*
                    Self::Tint(index) => TINT_PROPERTIES[index as usize % TINT_PROPERTIES.len()],
                    Self::Member(index) => MEMBER_PROPERTIES[index as usize % MEMBER_PROPERTIES.len()],
                    Self::OnMember(0 | 5) => "--on-disc",
                    Self::OnMember(_) => "--on-member",
                }
            }
        }
    };
}

const TINT_PROPERTIES: [&str; Token::TINTS as usize] = ["--tint0", "--tint1", "--tint2", "--tint3", "--tint4"];
const MEMBER_PROPERTIES: [&str; Token::MEMBER_COLOURS as usize] =
    ["--member0", "--member1", "--member2", "--member3", "--member4", "--member5", "--member6", "--member7"];

tokens! {
    /// The background of the stage.
    Stage = "--stage",
    /// Primary text.
    Ink = "--ink",
    /// Secondary text.
    Ink2 = "--ink2",
    /// Captions and axes.
    Ink3 = "--ink3",
    /// Lanes.
    Faint = "--faint",
    /// Grid and idle links.
    Fainter = "--fainter",
    /// A replica of the selected key.
    Node = "--node",
    /// Any other node.
    Node2 = "--node2",
    /// A letter on a replica of the selected key.
    OnNode = "--on-node",
    /// A letter on any other node.
    OnDisc = "--on-disc",
    /// Text on a band segment, or on a block of the same colour.
    OnSegment = "--ink",
    /// A band segment.
    Segment = "--segment",
    /// The adjacent band segment.
    SegmentAlternate = "--segment-alternate",
    /// Suspicion, or another state short of a fault: fill.
    Warning = "--warning",
    /// The same: line and text.
    WarningLine = "--warning-line",
    /// A member that is alive: fill.
    Healthy = "--healthy",
    /// The same: line and text.
    HealthyLine = "--healthy-line",
    /// Gossip and probes.
    Gossip = "--gossip",
    /// A fault: lost, cut, dead.
    Lost = "--lost",
    /// The outline of filled marks in the light theme.
    Outline = "--outline",
    /// Future events.
    Future = "--future",
    /// The hatching over unreachable lanes.
    Hatch = "--hatch",
}

impl Token {
    /// The number of colours for values and terms.
    pub(crate) const TINTS: u8 = 5;
    /// The number of colours for owners.
    pub(crate) const MEMBER_COLOURS: u8 = 8;

    /// Returns every token.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let members = (0..Self::MEMBER_COLOURS).flat_map(|index| [Self::Member(index), Self::OnMember(index)]);
        Self::ALL.into_iter().chain((0..Self::TINTS).map(Self::Tint)).chain(members)
    }

    /// Returns whether text in this colour is drawn on a mark. Other text needs a halo in the background colour to stay
    /// readable over lines.
    #[must_use]
    pub(crate) const fn is_on_mark(self) -> bool {
        matches!(self, Self::Stage | Self::OnNode | Self::OnDisc | Self::OnSegment | Self::OnMember(_))
    }
}

/// The shape that identifies the kind of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Glyph {
    /// A client's operation.
    Triangle,
    /// A replica write.
    Square,
    /// Gossip.
    Dot,
    /// A probe.
    DotRing,
    /// A hint.
    Diamond,
    /// Repair and transfer.
    Pentagon,
}

/// The alignment of text relative to its anchor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Align {
    /// Starts at the anchor.
    Start,
    /// Centred on the anchor.
    Middle,
    /// Ends at the anchor.
    End,
}

impl Align {
    /// Returns the left edge of a text of this width that is anchored at `x`.
    pub(crate) fn left(self, x: f64, width: f64) -> f64 {
        match self {
            Self::Start => x,
            Self::Middle => x - width / 2.0,
            Self::End => x - width,
        }
    }
}

/// A shape on the canvas. Angles are radians, clockwise from the top.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Shape {
    /// A straight line.
    Line(Point, Point),
    /// A circular arc.
    Arc {
        /// The centre.
        center: Point,
        /// The radius.
        radius: f64,
        /// The start angle.
        start: f64,
        /// The end angle, clockwise from the start.
        end: f64,
    },
    /// A circle.
    Disc(Point, f64),
    /// A line through several points.
    Path(Vec<Point>),
    /// An axis-aligned rectangle, given by two corners.
    Rect(Point, Point),
    /// A rectangle with rounded corners of this radius.
    Rounded(Point, Point, f64),
    /// An axis-aligned rectangle filled with diagonal lines.
    Hatched(Point, Point),
    /// A message, `size` pixels wide.
    Glyph(Glyph, Point, f64),
    /// A cross, `size` pixels wide.
    Cross(Point, f64),
    /// A label.
    Text {
        /// The anchor, on the baseline.
        at: Point,
        /// The text.
        text: String,
        /// The font size, in pixels.
        size: f64,
        /// The font weight, 100 to 900.
        weight: u16,
        /// The alignment relative to the anchor.
        align: Align,
    },
}

impl Shape {
    /// Translates the shape.
    fn moved(self, by: Point) -> Self {
        let to = |at: Point| Point::new(at.x + by.x, at.y + by.y);
        match self {
            Self::Line(from, end) => Self::Line(to(from), to(end)),
            Self::Arc { center, radius, start, end } => Self::Arc { center: to(center), radius, start, end },
            Self::Disc(center, radius) => Self::Disc(to(center), radius),
            Self::Path(points) => Self::Path(points.into_iter().map(to).collect()),
            Self::Rect(from, end) => Self::Rect(to(from), to(end)),
            Self::Rounded(from, end, radius) => Self::Rounded(to(from), to(end), radius),
            Self::Hatched(from, end) => Self::Hatched(to(from), to(end)),
            Self::Glyph(glyph, at, size) => Self::Glyph(glyph, to(at), size),
            Self::Cross(at, size) => Self::Cross(to(at), size),
            Self::Text { at, text, size, weight, align } => Self::Text { at: to(at), text, size, weight, align },
        }
    }
}

/// The style of a shape.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Style {
    /// The fill colour.
    pub(crate) fill: Option<Token>,
    /// The outline colour.
    pub(crate) stroke: Option<Token>,
    /// Width of the outline, in pixels.
    pub(crate) width: f64,
    /// Lengths of dashes and gaps, in pixels; empty for a solid line.
    pub(crate) dash: &'static [f64],
    /// The opacity, from 0 (invisible) to 1.
    pub(crate) opacity: f64,
}

impl Style {
    /// Creates a fill without an outline.
    #[must_use]
    pub(crate) const fn fill(token: Token) -> Self {
        Self { fill: Some(token), stroke: None, width: 0.0, dash: &[], opacity: 1.0 }
    }

    /// Creates a stroke without a fill.
    #[must_use]
    pub(crate) const fn stroke(token: Token, width: f64) -> Self {
        Self { fill: None, stroke: Some(token), width, dash: &[], opacity: 1.0 }
    }

    /// Sets the fill.
    #[must_use]
    pub(crate) const fn filled(self, token: Token) -> Self {
        Self { fill: Some(token), ..self }
    }

    /// Sets the dash pattern.
    #[must_use]
    pub(crate) const fn dashed(self, dash: &'static [f64]) -> Self {
        Self { dash, ..self }
    }

    /// Sets the opacity.
    #[must_use]
    pub(crate) const fn opacity(self, opacity: f64) -> Self {
        Self { opacity, ..self }
    }
}

/// A shape with its style.
#[derive(Clone, Debug, PartialEq)]
pub struct Mark {
    /// The shape.
    pub(crate) shape: Shape,
    /// The style.
    pub(crate) style: Style,
}

/// Marks in painting order: later ones are on top.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DrawList {
    /// The marks.
    pub marks: Vec<Mark>,
}

impl DrawList {
    /// Appends a shape.
    pub(crate) fn push(&mut self, shape: Shape, style: Style) {
        self.marks.push(Mark { shape, style });
    }

    /// Appends a line.
    pub(crate) fn line(&mut self, from: Point, to: Point, style: Style) {
        self.push(Shape::Line(from, to), style);
    }

    /// Appends a label.
    pub(crate) fn text(
        &mut self,
        at: Point,
        text: impl Into<String>,
        size: f64,
        weight: u16,
        align: Align,
        token: Token,
    ) {
        self.push(Shape::Text { at, text: text.into(), size, weight, align }, Style::fill(token));
    }

    /// Appends a label that is vertically centred on `at`.
    pub(crate) fn label(
        &mut self,
        at: Point,
        text: impl Into<String>,
        size: f64,
        weight: u16,
        align: Align,
        token: Token,
    ) {
        self.text(Point::new(at.x, at.y + size * 0.35), text, size, weight, align, token);
    }

    /// Appends a line with an arrowhead at `to`.
    pub(crate) fn arrow(&mut self, from: Point, to: Point, style: Style) {
        self.line(from, to, style);
        for turn in [-0.45, 0.45] {
            self.line(to.around(6.0 + 2.0 * style.width, to.angle_to(from) + turn), to, style.dashed(&[]));
        }
    }

    /// Translates all marks.
    #[must_use]
    pub(crate) fn moved(self, by: Point) -> Self {
        let marks = self.marks.into_iter().map(|mark| Mark { shape: mark.shape.moved(by), ..mark });
        Self { marks: marks.collect() }
    }

    /// Returns the labels, in painting order.
    pub(crate) fn words(&self) -> impl Iterator<Item = &str> {
        self.marks.iter().filter_map(|mark| match &mark.shape {
            Shape::Text { text, .. } => Some(text.as_str()),
            _ => None,
        })
    }
}
