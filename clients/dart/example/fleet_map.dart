import 'package:skein_client/skein_client.dart';

void followFleet(
  SkeinClient client, {
  required Future<List<Object?>> Function() fetchPositions,
  required void Function(String courier, num lat, num lng) draw,
}) {
  final times = <String, int>{};
  void show(Object? position) {
    if (position case {
      'courier': final String courier,
      'at': final int at,
      'lat': final num lat,
      'lng': final num lng,
    } when at >= (times[courier] ?? 0)) {
      times[courier] = at;
      draw(courier, lat, lng);
    }
  }

  final fleet = client.join(
    'fleet',
    onLoad: () async => (await fetchPositions()).forEach(show),
  );
  fleet.messages.listen((message) => show(message.payload));
}
