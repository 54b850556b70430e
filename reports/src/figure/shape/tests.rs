use super::*;

fn line(values: &[f64], error: f64) -> Vec<DataPoint> {
    let each = values.iter().enumerate();
    each.map(|(at, y)| DataPoint { x: (at + 1) as f64, y: *y, error }).collect()
}
fn shape_of(values: &[f64], error: f64) -> LineShape {
    LineShape::classify(&line(values, error))
}

#[test]
fn a_shape_is_found_from_all_points() {
    assert_eq!(shape_of(&[5.3, 3.1, 1.9, 1.4, 1.8, 2.5, 3.9], 0.1), LineShape::Valley(3));
    assert_eq!(shape_of(&[1.0, 2.0, 9.0, 2.0], 0.1), LineShape::Peak(2));
    assert_eq!(shape_of(&[1.0, 2.0, 3.0, 4.0], 0.1), LineShape::Slope { from: 0, to: 3 });
    assert_eq!(shape_of(&[4.0, 3.0, 2.0, 1.0], 0.1), LineShape::Slope { from: 0, to: 3 });
    assert_eq!(shape_of(&[2.0, 6.0, 9.0, 9.0, 9.1], 0.1), LineShape::Slope { from: 0, to: 2 });
    assert_eq!(shape_of(&[2.0, 2.0, 2.0, 9.0], 0.1), LineShape::Slope { from: 2, to: 3 });
    assert_eq!(shape_of(&[2.0, 9.0, 1.0, 2.0], 0.1), LineShape::Uneven { low: 2, high: 1 });
    assert_eq!(shape_of(&[2.0, 2.1, 2.0], 0.1), LineShape::Flat);
    assert_eq!(shape_of(&[2.0], 0.1), LineShape::Flat);
    assert_eq!(shape_of(&[], 0.1), LineShape::Flat);
}

#[test]
fn differences_are_held_against_the_errors_of_their_own_points() {
    assert_eq!(shape_of(&[2.0, 3.0, 2.0], 0.5), LineShape::Flat);
    // One noisy point does not hide the trend of the others.
    let mut points = line(&[2.0, 3.0, 4.0, 5.0], 0.01);
    points[2].error = 5.0;
    assert_eq!(LineShape::classify(&points), LineShape::Slope { from: 0, to: 3 });
    // Without known errors, a difference of 10 % is not significant.
    assert_eq!(shape_of(&[2.0, 2.2], 0.0), LineShape::Flat);
    assert_eq!(shape_of(&[2.0, 2.5], 0.0), LineShape::Slope { from: 0, to: 1 });
}

#[test]
fn each_shape_has_its_sentence() {
    let axis = GridAxis::parse("interval=1s,2s,3s,4s").unwrap();
    let describe = |values: &[f64]| describe_line("lag", Unit::Seconds, &axis, &line(values, 0.01));
    assert_eq!(
        describe(&[5.0, 1.0, 2.0, 4.0]),
        "lag is lowest, 1 s, where the interval is 2 s; it is 5 s at 1 s and 4 s at 4 s"
    );
    assert_eq!(
        describe(&[1.0, 1.0, 3.0, 3.0]),
        "lag rises from 1 s to 3 s as the interval grows from 1 s to 4 s, mostly between 2 s and \
         3 s"
    );
    assert_eq!(
        describe(&[3.0, 1.0, 5.0, 3.0]),
        "lag is lowest, 1 s, where the interval is 2 s, and highest, 5 s, where it is 3 s"
    );
    assert_eq!(describe(&[3.0, 3.0, 3.0, 3.0]), "lag is 3 s at each interval tried");
}
